import type { Clock } from "../../../common/async/clock.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { TriggerRuns } from "../../../agent/trigger-runs.js";
import type { AgentSession, Fleet, FleetListener } from "../../../coordinator/fleet/fleet.js";
import type { RunEnd } from "../../../common/triggers/order.js";
import { connectTcp } from "../failover/tcp.js";
import type { Pipe } from "../failover/tcp.js";
import type { FailoverNetwork } from "../failover/network.js";
import { SimulatedProcess } from "../failover/process.js";
import type { SimulatedHost } from "./host.js";

/** The interval at which agents reconnect lost streams. */
const CONNECT_EVERY_MS = 300;
/** The one command that the agents' local configuration allows. */
export const ALLOWED_COMMAND = "note";

/** A stream between one coordinator process and one agent process. */
type Stream = {
  readonly coordinator: Coordinator;
  readonly agent: TriggerAgent;
  readonly agentProcess: SimulatedProcess;
  readonly down: Pipe;
  readonly up: Pipe;
};
type Coordinator = { readonly process: SimulatedProcess; listener: FleetListener };

/** The simulated agents and their streams to every coordinator. */
export class SimulatedFleet {
  readonly agents: readonly TriggerAgent[];
  readonly #network: FailoverNetwork;
  readonly #coordinators = new Map<string, Coordinator>();
  #streams: readonly Stream[] = [];

  constructor(hosts: ReadonlyMap<string, SimulatedHost>, network: FailoverNetwork) {
    this.#network = network;
    this.agents = [...hosts].map(
      ([id, host]) =>
        new TriggerAgent(id, host, network.clock, (agent, end) => this.#reportRunEnd(agent, end)),
    );
    this.#connect();
  }

  /** The fleet as a newly started coordinator process sees it. */
  of(process: SimulatedProcess): Pick<Fleet, "sessions" | "run" | "listen"> {
    const coordinator: Coordinator = { process, listener: {} };
    this.#coordinators.set(process.host, coordinator);
    const streamTo = (agentId: string): Stream | undefined =>
      this.#streams.find((each) => each.coordinator === coordinator && each.agent.id === agentId);
    return {
      sessions: () =>
        this.agents.map(
          ({ id }) =>
            ({
              id,
              commands: [ALLOWED_COMMAND],
              isConnected: streamTo(id) !== undefined,
            }) as unknown as AgentSession,
        ),
      run: (agentId, order) => {
        const stream = streamTo(agentId);
        stream?.down.send(() => stream.agentProcess.run(() => stream.agent.runs?.handleOrder(order)));
        return stream !== undefined;
      },
      listen: (listener) => {
        coordinator.listener = listener;
        return () => undefined;
      },
    };
  }

  #reportRunEnd(agent: TriggerAgent, end: RunEnd): void {
    for (const { up, coordinator, ...stream } of this.#streams) {
      if (stream.agent !== agent) continue;
      up.send(() => coordinator.process.run(() => coordinator.listener.onRunEnded?.(agent.id, end)));
    }
  }

  #connect(): void {
    const { clock } = this.#network;
    const isAlive = ({ coordinator, agent, agentProcess }: Stream): boolean =>
      this.#coordinators.get(coordinator.process.host) === coordinator &&
      !coordinator.process.isDead &&
      !agentProcess.isDead &&
      this.#network.connects(coordinator.process.host, agent.id);
    for (const { down, up } of this.#streams.filter((stream) => !isAlive(stream))) {
      down.close();
      up.close();
    }
    this.#streams = this.#streams.filter(isAlive);
    for (const coordinator of this.#coordinators.values()) {
      for (const agent of this.agents) {
        const host = coordinator.process.host;
        const agentProcess = agent.process;
        const isKnown = this.#streams.some(
          (each) => each.coordinator === coordinator && each.agentProcess === agentProcess,
        );
        const mayConnect = coordinator.process.isRunning && agentProcess.isRunning && agent.runs !== null;
        if (isKnown || !mayConnect || !this.#network.connects(host, agent.id)) continue;
        const { down, up } = connectTcp(this.#network, {
          client: agent.id,
          server: host,
          port: "coordinator",
          onClientReset: () => undefined,
          onServerReset: () => undefined,
        });
        this.#streams = [...this.#streams, { coordinator, agent, agentProcess, down, up }];
        coordinator.listener.onStream?.(agent.id);
      }
    }
    clock.after(CONNECT_EVERY_MS, () => this.#connect());
  }
}

/** Runs an agent's real trigger code. Its record of started runs survives a restart. */
export class TriggerAgent {
  readonly id: string;
  readonly #host: SimulatedHost;
  readonly #clock: Clock;
  readonly #onEnded: (agent: TriggerAgent, end: RunEnd) => void;
  #startedRunsFile: string | null = null;
  process: SimulatedProcess;
  /** Null until the agent has loaded its state from disk. */
  runs: TriggerRuns | null = null;

  constructor(
    id: string,
    host: SimulatedHost,
    clock: Clock,
    onEnded: (agent: TriggerAgent, end: RunEnd) => void,
  ) {
    this.id = id;
    this.#host = host;
    this.#clock = clock;
    this.#onEnded = onEnded;
    this.process = new SimulatedProcess(clock, id);
    this.start();
  }

  /** Starts a new agent process. */
  start(): void {
    const process = new SimulatedProcess(this.#clock, this.id);
    this.process = process;
    this.runs = null;
    const command = { command: ["true"], cwd: null, env: {}, user: null, timeoutMs: 60_000, ports: null };
    const runs = new TriggerRuns({
      dir: "",
      env: {},
      clock: process,
      logger: silentLogger,
      commands: () => ({ [ALLOWED_COMMAND]: command }),
      onEnded: (end) => this.#onEnded(this, end),
      keeper: this.#host.keeper(process),
      startedRuns: {
        read: async () => this.#startedRunsFile,
        write: async (text) => {
          await process.sleep(2);
          this.#startedRunsFile = text;
          await process.sleep(2);
        },
      },
    });
    void runs.load().then(() => {
      if (this.process === process) this.runs = runs;
    });
  }
}
