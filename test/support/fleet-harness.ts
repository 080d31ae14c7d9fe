/** Connects a real agent to a real FleetServer on loopback, with a fake state and a fake check schedule. */
import type { TestContext } from "node:test";
import type { ConnectStream } from "../../agent/stream/stream.js";
import { connectGrpc } from "../../agent/stream/stream.js";
import { runAgentWith } from "../../agent/run-agent.js";
import type { RunningAgent } from "../../agent/dependencies.js";
import type { ApplierFactory } from "../../agent/appliers/applier.js";
import type { Schedule } from "../../agent/checks/schedule.js";
import type { ScheduledNode } from "../../common/model/assignment.js";
import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { AgentConfig } from "../../common/config/schema/agent.js";
import { createGrpcServer } from "../../common/grpc/server.js";
import { createLogger, silentLogger } from "../../common/logging/logger.js";
import type { NodeKey } from "../../common/model/node.js";
import { nodeKey } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { networkIdentity } from "../../common/net/host-identity.js";
import { systemRandom } from "../../common/async/random.js";
import { FleetServer } from "../../coordinator/fleet/agent-streams.js";
import type { FleetOptions } from "../../coordinator/fleet/agent-streams.js";
import type { DeclaredNode } from "../../coordinator/fleet/agent-hello.js";
import type { FleetTuning } from "../../coordinator/fleet/fleet.js";
import type { AppliedEntry } from "../../coordinator/replica/replica.js";
import type { NodeRecord, StateView } from "../../coordinator/state/model.js";
import { atEnd, temporaryFolder } from "./at-end.js";
import { freePort } from "./free-port.js";
import { runningModules } from "./running-modules.js";
import { until } from "./until.js";
import { AGENT_MODULES } from "../../bin/src/agent-modules.js";
import type { AgentModule } from "../../agent/module.js";

export { until };

export const TCP_CHECK: CheckConfig = {
  id: "tcp",
  type: "tcp",
  options: {},
  everyMs: 1_000,
  timeoutMs: 1_000,
  fall: 3,
  rise: 2,
};

/** A fake of the replicated state, which a test modifies directly. */
export class ManualState {
  readonly #appliedListeners = new Set<(applied: AppliedEntry) => void>();
  readonly #replacedListeners = new Set<() => void>();
  readonly nodes = new Map<NodeKey, NodeRecord>();
  checks: readonly CheckConfig[] = [TCP_CHECK];
  clusterId = "cluster-1";
  index = 1;

  /** Adds nodes to the cluster "web" and notifies the listeners. */
  add(addrs: readonly string[], declaredBy: string | null = null): void {
    this.index += 1;
    for (const addr of addrs) this.nodes.set(`web/${addr}`, nodeRecord(addr, this.index, declaredBy));
    this.announce();
  }

  remove(addr: string): void {
    this.nodes.delete(`web/${addr}`);
    this.announce();
  }

  announce(): void {
    this.index += 1;
    const applied = {
      position: { index: this.index, term: 1 },
      command: null,
      result: { isAccepted: true },
      events: [],
    };
    for (const callback of this.#appliedListeners) callback(applied as AppliedEntry);
  }

  get state(): StateView {
    const cluster = { name: "web", type: "tcp", checks: this.checks };
    return {
      clusterId: this.clusterId,
      index: this.index,
      term: 1,
      nodes: this.nodes,
      agents: new Map(),
      poolServers: new Map(),
      members: new Map(),
      config: { revision: 1, value: { clusters: { web: cluster }, balancers: {} } },
    } as unknown as StateView;
  }

  /** Simulates installing a snapshot: the state is replaced, and no applied entries are announced. */
  replace(): void {
    for (const callback of this.#replacedListeners) callback();
  }

  onReplaced(callback: () => void): () => void {
    this.#replacedListeners.add(callback);
    return () => void this.#replacedListeners.delete(callback);
  }

  onApplied(callback: (applied: AppliedEntry) => void): () => void {
    this.#appliedListeners.add(callback);
    return () => void this.#appliedListeners.delete(callback);
  }
}

function nodeRecord(addr: string, epoch: number, declaredBy: string | null): NodeRecord {
  return {
    cluster: "web",
    addr,
    attributes: {},
    source: declaredBy === null ? "file" : "agent",
    declaredBy,
    epoch,
    state: "unknown",
    heldState: "unknown",
    cause: "",
    isConclusive: false,
    sinceMs: 0,
    cutIndex: 0,
    overlay: null,
    rotation: { place: "out", rule: "new", sinceMs: 0 },
    role: null,
    standby: "",
    zone: "",
    damping: { penalty: 0, atMs: 0 },
  };
}

/** Records everything that a coordinator received from its agents, in order. */
export class ReceivedMessages {
  readonly reports: ObservationReport[] = [];
  readonly events: string[] = [];
  readonly declared: { readonly agentId: string; readonly nodes: readonly DeclaredNode[] }[] = [];
  heartbeats = 0;
  /** Log lines at level error. */
  readonly errors: string[] = [];

  /** The `consecutive` values of one node's reports, which tests use as sequence numbers. */
  numbers(addr: string): readonly number[] {
    return this.reports.filter(({ node }) => node.addr === addr).map(({ consecutive }) => consecutive);
  }
}

export type HarnessCoordinator = {
  readonly address: string;
  readonly port: number;
  readonly fleet: FleetServer;
  readonly heard: ReceivedMessages;
  /** Closes all connections abruptly, as if the process were killed. */
  kill(): Promise<void>;
};

export const FAST_HEARTBEATS: Partial<FleetTuning> = { heartbeatMinMs: 100, heartbeatPerAgentMs: 0 };

/** Starts a coordinator's agent-facing server on loopback. Pass `heard` to continue the record of a killed one. */
export async function startCoordinator(
  t: TestContext,
  options: {
    readonly state: ManualState;
    readonly id?: string;
    readonly port?: number;
    readonly heard?: ReceivedMessages;
    readonly tuning?: Partial<FleetTuning>;
    readonly networkIdentity?: string;
    /** Default: only this coordinator. */
    readonly members?: FleetOptions["members"];
    /** Whether the coordinators have a leader. Default: always true. */
    readonly hasLeader?: FleetOptions["hasLeader"];
  },
): Promise<HarnessCoordinator> {
  const { state, id = "c1", port = 0, heard = new ReceivedMessages() } = options;
  const fleet = new FleetServer({
    coordinatorId: id,
    version: "1.0.0",
    networkIdentity: options.networkIdentity ?? networkIdentity(),
    replica: state,
    members: options.members ?? (() => [{ id, agentAddress: `127.0.0.1:${port}` }]),
    hasLeader: options.hasLeader ?? (() => true),
    modules: runningModules(),
    onDeclared: ({ id: agentId }, { nodes }) => heard.declared.push({ agentId, nodes }),
    clock: systemClock,
    logger: createLogger({ program: "test", level: "error", write: (line) => heard.errors.push(line) }),
    tuning: { ...FAST_HEARTBEATS, ...options.tuning },
  });
  fleet.listen({
    onReports: (_agentId, reports) => heard.reports.push(...reports),
    onHeartbeat: () => (heard.heartbeats += 1),
    onFound: (session) => heard.events.push(`found ${session.id}`),
    onLost: (session, cause) => heard.events.push(`lost ${session.id}: ${cause}`),
    onApplied: (agentId, outcome) =>
      heard.events.push(
        `${agentId} ${outcome.method} ${outcome.balancer} ${outcome.appliedGeneration} ${outcome.error}`.trim(),
      ),
  });
  const server = await createGrpcServer({
    // Agents keep connecting to a killed coordinator, so no other test may get its port.
    listen: { host: "127.0.0.1", port: options.port ?? (await freePort()) },
    logger: silentLogger,
    services: [fleet.service],
  });
  let isClosed = false;
  const kill = async () => {
    if (isClosed) return;
    isClosed = true;
    fleet.close();
    await server.close(0);
  };
  atEnd(t, kill);
  return { address: server.address, port: server.port, fleet, heard, kill };
}

/** A schedule that runs no checks. The test supplies the results. */
export class ManualSchedule implements Schedule {
  readonly #onReports: (reports: readonly ObservationReport[]) => void;
  assigned: readonly ScheduledNode[] = [];
  readonly assignments: (readonly ScheduledNode[])[] = [];
  readonly probed: string[] = [];
  readonly #latest = new Map<NodeKey, ObservationReport>();
  readonly #streaks = new Map<NodeKey, number>();
  doubt = { level: 0, cause: "", loopDelayP99Ms: 1, cpuPressure: -1 };

  constructor(onReports: (reports: readonly ObservationReport[]) => void) {
    this.#onReports = onReports;
  }

  /** Reports one more passed check for each node, numbered by `consecutive`. */
  pass(addrs: readonly string[]): void {
    const reports = addrs.map((addr): ObservationReport => {
      const node = { cluster: "web", addr };
      const consecutive = (this.#streaks.get(nodeKey(node)) ?? 0) + 1;
      this.#streaks.set(nodeKey(node), consecutive);
      return {
        node,
        check: TCP_CHECK.id,
        observation: { outcome: "passed", latencyMs: 1, facts: { role: "primary" } },
        consecutive,
        refusals: 0,
        hasProcessExited: false,
        isDoubt: false,
        takenAtMs: systemClock.monotonicMs(),
      };
    });
    for (const report of reports) this.#latest.set(nodeKey(report.node), report);
    this.#onReports(reports);
  }

  assign(nodes: readonly ScheduledNode[]): void {
    this.assigned = nodes;
    this.assignments.push(nodes);
  }

  probe(node: ScheduledNode): void {
    this.probed.push(node.node.addr);
  }

  runOnce(): never {
    throw new Error("Not part of these tests");
  }

  latest(): readonly ObservationReport[] {
    return [...this.#latest.values()];
  }

  selfDoubt() {
    return this.doubt;
  }

  stats() {
    return { checks: this.assigned.length, runs: 0, latenessP50Ms: 0, latenessP99Ms: 0, stalls: 0 };
  }

  close(): void {
    this.assigned = [];
  }
}

export type HarnessAgent = {
  readonly config: AgentConfig;
  readonly schedule: ManualSchedule;
  readonly running: RunningAgent;
  stop(): Promise<void>;
};

export async function startAgent(
  t: TestContext,
  options: {
    readonly coordinators: readonly string[];
    readonly config?: Partial<AgentConfig>;
    readonly createApplier?: ApplierFactory;
    readonly connect?: ConnectStream;
    readonly clock?: Clock;
    readonly modules?: readonly AgentModule[];
    readonly observeEveryMs?: number;
  },
): Promise<HarnessAgent> {
  const stateDir = options.config?.stateDir ?? (await temporaryFolder(t));
  const config: AgentConfig = {
    id: "a1",
    coordinators: options.coordinators,
    tls: null,
    zone: "z1",
    labels: {},
    nodes: [],
    sources: [],
    proxies: {},
    execChecks: {},
    commands: {},
    extensions: {},
    dns: null,
    datacenter: "dc1",
    dnsConsulDomain: false,
    recursors: [],
    dnsTrustedClients: [],
    http: null,
    consulApi: null,
    agentCheck: null,
    probes: null,
    preStopSocket: null,
    sentinel: null,
    logDir: null,
    pidFile: null,
    ...options.config,
    stateDir,
  };
  const stopping = new AbortController();
  let schedule: ManualSchedule | null = null;
  let onStarted = (_agent: RunningAgent): void => undefined;
  const started = new Promise<RunningAgent>((resolve) => (onStarted = resolve));
  const run = runAgentWith({
    modules: options.modules ?? AGENT_MODULES,
    config,
    clock: options.clock ?? systemClock,
    // Shortens the reconnect backoff, because these tests do not measure its timing.
    random: () => systemRandom() / 10,
    logger: silentLogger,
    signal: stopping.signal,
    createSchedule: (onReports) => (schedule = new ManualSchedule(onReports)),
    createApplier:
      options.createApplier ??
      (() => {
        throw new Error("Not part of this test");
      }),
    connect: options.connect ?? connectGrpc(null),
    onStarted,
    ...(options.observeEveryMs === undefined ? {} : { observeEveryMs: options.observeEveryMs }),
  });
  const stop = async () => {
    stopping.abort();
    await run;
  };
  atEnd(t, stop);
  const running = await Promise.race([started, run]);
  if (schedule === null || running === undefined) throw new Error("The agent ended before it had started");
  return { config, schedule, running, stop };
}
