import type { Clock } from "../../../common/async/clock.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { TriggerRuns } from "../../../agent/trigger-runs.js";
import type { AgentSession, Fleet, FleetListener } from "../../../coordinator/fleet/fleet.js";
import type { RunEnd } from "../../../triggers/order.js";
import { Pipe } from "../failover/network.js";
import type { FailoverNetwork } from "../failover/network.js";
import { SimulatedProcess } from "../failover/process.js";
import type { SimulatedHost } from "./host.js";

/** Who has lost a stream opens another one after so long. Milliseconds. */
const CONNECT_EVERY_MS = 300;
/** What an agent's own file allows. */
export const COMMAND = "note";

/** Between one life of a coordinator and one of an agent. */
type Stream = {
  readonly coordinator: Coordinator;
  readonly agent: SimulatedAgent;
  readonly agentLife: SimulatedProcess;
  readonly down: Pipe;
  readonly up: Pipe;
};
type Coordinator = { readonly process: SimulatedProcess; listener: FleetListener };

/** The agents of a tier, and their streams to each of its coordinators. */
export class SimulatedFleet {
  readonly agents: readonly SimulatedAgent[];
  readonly #network: FailoverNetwork;
  readonly #coordinators = new Map<string, Coordinator>();
  #streams: readonly Stream[] = [];

  constructor(hosts: ReadonlyMap<string, SimulatedHost>, network: FailoverNetwork) {
    this.#network = network;
    this.agents = [...hosts].map(
      ([id, host]) => new SimulatedAgent(id, host, network.clock, (agent, end) => this.#tell(agent, end)),
    );
    this.#connect();
  }

  /** As a new life of a coordinator sees it. */
  of(process: SimulatedProcess): Pick<Fleet, "sessions" | "run" | "listen"> {
    const coordinator: Coordinator = { process, listener: {} };
    this.#coordinators.set(process.host, coordinator);
    const streamTo = (agentId: string): Stream | undefined =>
      this.#streams.find((each) => each.coordinator === coordinator && each.agent.id === agentId);
    return {
      sessions: () =>
        this.agents.map(
          ({ id }) =>
            ({ id, commands: [COMMAND], isConnected: streamTo(id) !== undefined }) as unknown as AgentSession,
        ),
      run: (agentId, order) => {
        const stream = streamTo(agentId);
        stream?.down.send(() => stream.agentLife.run(() => stream.agent.runs?.take(order)));
        return stream !== undefined;
      },
      listen: (listener) => {
        coordinator.listener = listener;
        return () => undefined;
      },
    };
  }

  #tell(agent: SimulatedAgent, end: RunEnd): void {
    for (const { up, coordinator, ...stream } of this.#streams) {
      if (stream.agent !== agent) continue;
      up.send(() => coordinator.process.run(() => coordinator.listener.onRunEnded?.(agent.id, end)));
    }
  }

  #connect(): void {
    const { clock } = this.#network;
    const isWhole = ({ coordinator, agent, agentLife }: Stream): boolean =>
      this.#coordinators.get(coordinator.process.host) === coordinator &&
      !coordinator.process.isDead &&
      !agentLife.isDead &&
      this.#network.connects(coordinator.process.host, agent.id);
    for (const { down, up } of this.#streams.filter((stream) => !isWhole(stream))) {
      down.close();
      up.close();
    }
    this.#streams = this.#streams.filter(isWhole);
    for (const coordinator of this.#coordinators.values()) {
      for (const agent of this.agents) {
        const host = coordinator.process.host;
        const agentLife = agent.process;
        const isKnown = this.#streams.some(
          (each) => each.coordinator === coordinator && each.agentLife === agentLife,
        );
        const mayConnect = coordinator.process.isRunning && agentLife.isRunning && agent.runs !== null;
        if (isKnown || !mayConnect || !this.#network.connects(host, agent.id)) continue;
        const [down, up] = [new Pipe(this.#network, host, agent.id), new Pipe(this.#network, agent.id, host)];
        this.#streams = [...this.#streams, { coordinator, agent, agentLife, down, up }];
        coordinator.listener.onStream?.(agent.id);
      }
    }
    clock.after(CONNECT_EVERY_MS, () => this.#connect());
  }
}

/** An agent's part in triggers, and its host's disk. */
export class SimulatedAgent {
  readonly id: string;
  readonly #host: SimulatedHost;
  readonly #clock: Clock;
  readonly #onEnded: (agent: SimulatedAgent, end: RunEnd) => void;
  #begun: string | null = null;
  process: SimulatedProcess;
  /** Null until it has read its disk. */
  runs: TriggerRuns | null = null;

  constructor(
    id: string,
    host: SimulatedHost,
    clock: Clock,
    onEnded: (agent: SimulatedAgent, end: RunEnd) => void,
  ) {
    this.id = id;
    this.#host = host;
    this.#clock = clock;
    this.#onEnded = onEnded;
    this.process = new SimulatedProcess(clock, id);
    this.start();
  }

  /** A new life of its program. */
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
      commands: () => ({ [COMMAND]: command }),
      onEnded: (end) => this.#onEnded(this, end),
      keeping: this.#host.keeping(process),
      begun: {
        read: async () => this.#begun,
        write: async (text) => {
          await process.sleep(2);
          this.#begun = text;
          await process.sleep(2);
        },
      },
    });
    void runs.load().then(() => {
      if (this.process === process) this.runs = runs;
    });
  }
}
