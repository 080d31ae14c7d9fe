/**
 * Serves the agents' streams and tracks which agents are connected. `agent-reader.ts` handles what agents send, and
 * `agent-publisher.ts` sends them the coordinator's state.
 */
import { hostname } from "node:os";
import { isDeepStrictEqual } from "node:util";
import type { ScheduledNode } from "../../common/model/assignment.js";
import { hasSecrets } from "../../common/config/secrets/masks.js";
import { ClusterduckError } from "../../common/errors.js";
import { CONNECTION_RESET } from "../../common/grpc/connection-reset.js";
import { bindService } from "../../common/grpc/service.js";
import type { Bundle } from "../../common/model/delivery.js";
import type { NodeRef } from "../../common/model/node.js";
import { localAddresses } from "../../common/net/host-identity.js";
import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { RunOrder } from "../../common/triggers/order.js";
import type { AppliedEntry, Replica } from "../replica/replica.js";
import { AgentAdmission, assertMayConnect } from "./agent-admission.js";
import { AgentConnection } from "./agent-connection.js";
import type { AgentDeclaration, AgentHello } from "./agent-hello.js";
import type { AgentResponse, LinkHooks, LinkModules } from "./agent-link.js";
import { verifyLocation } from "./agent-location.js";
import type { HostLocation, VerifiedLocation } from "./agent-location.js";
import { AgentPublisher } from "./agent-publisher.js";
import type { PublisherOptions } from "./agent-publisher.js";
import { readAgentMessages } from "./agent-reader.js";
import { FleetAgent, announcedFieldsOf } from "./agent.js";
import { AssignmentPlan } from "./assignment.js";
import { FLEET_TUNING, mayAccessCluster } from "./fleet.js";
import type { AgentSession, Fleet, FleetListener, FleetTuning } from "./fleet.js";
import type { Declarer } from "./declaration-rules.js";
import { ObserverRing } from "./observers.js";
import type { ObserverCandidate } from "./observers.js";
import { watchSilence } from "./silence.js";
import { Storm } from "../../common/async/storm.js";
import type { ServeAgent } from "./workers/relayed-call.js";

export type FleetOptions = PublisherOptions & {
  /** This program's version. Agents of another major version are refused. */
  readonly version: string;
  /** This process's network identity (`common/net/host-identity.ts`). */
  readonly networkIdentity: string;
  readonly replica: Pick<Replica, "onApplied" | "onReplaced">;
  /** Called at every hello and declaration. The leader proposes `declareNodes` if the nodes differ from the committed ones. */
  readonly onDeclared: (agent: Declarer, declaration: AgentDeclaration) => void;
  readonly modules: LinkModules;
  readonly tuning?: Partial<FleetTuning>;
};

const HOST_CACHE_MS = 100;

export class FleetServer implements Fleet {
  /** Serves one stream. Stream workers call it for the streams that they relay. */
  readonly serve: ServeAgent = (...call) => this.#serve(...call);
  /** The gRPC service, to pass to `createGrpcServer`. */
  readonly service = bindService(AgentService, { connect: this.serve }, ["agent"]);
  readonly #options: FleetOptions;
  readonly #tuning: FleetTuning;
  readonly #plan: AssignmentPlan;
  readonly #publisher: AgentPublisher;
  readonly #admission: AgentAdmission;
  readonly #connects: Storm;
  readonly #stopSilenceWatch: () => void;
  /** Connected agents, and lost ones until they are forgotten. */
  readonly #agents = new Map<string, FleetAgent>();
  /** Connected agents only. */
  readonly #observers = new ObserverRing<FleetAgent>();
  readonly #listeners = new Set<FleetListener>();
  readonly #subscriptions: readonly (() => void)[];
  readonly #stopping = new AbortController();
  #host: (HostLocation & { readonly readAtMs: number }) | null = null;

  constructor(options: FleetOptions) {
    const { replica, clock } = options;
    this.#options = options;
    this.#tuning = { ...FLEET_TUNING, ...options.tuning };
    this.#connects = new Storm(clock);
    this.#plan = new AssignmentPlan(replica, options.networkIdentity);
    this.#publisher = new AgentPublisher(options, this.#plan, this.#agents);
    this.#admission = new AgentAdmission({
      ...options,
      tuning: this.#tuning,
      stopping: this.#stopping.signal,
    });
    this.#stopSilenceWatch = watchSilence(clock, this.#tuning, () => this.#agents.values(), {
      onSilent: (agent, cause) => agent.connection?.end(new ClusterduckError("TIMED_OUT", cause)),
      onExpired: (agent) => this.#forget(agent.hello.id),
    });
    this.#subscriptions = [
      replica.onApplied((applied) => this.#onStateChange(applied)),
      replica.onReplaced(() => this.#onStateChange(null)),
    ];
  }

  /** The number of sessions. */
  get size(): number {
    return this.#agents.size;
  }

  sessions(): readonly AgentSession[] {
    return [...this.#agents.values()].map((agent) => agent.session());
  }

  localAgentOf(node: NodeRef): string | null {
    return this.#plan.localAgentOf(node);
  }

  canReach(node: NodeRef): boolean {
    const network = this.#plan.networkOf(node);
    return network === undefined || network === this.#options.networkIdentity;
  }

  remoteObserversOf(node: NodeRef): readonly ObserverCandidate[] {
    const network = this.#plan.networkOf(node);
    const localAgentId = this.#plan.localAgentOf(node);
    const isEligible = (agent: FleetAgent): boolean =>
      agent.connection !== null &&
      agent.hello.id !== localAgentId &&
      mayAccessCluster(agent.location, node.cluster);
    if (network === undefined) return this.#observers.near(node, isEligible).map(({ hello }) => hello);
    const inNetwork = this.#plan.agentsIn(network).flatMap((id) => this.#agents.get(id) ?? []);
    return inNetwork.filter(isEligible).map(({ hello }) => hello);
  }

  probe(agentId: string, node: ScheduledNode, durationMs: number): void {
    const agent = this.#agents.get(agentId);
    if (agent === undefined) return;
    // A probe must not disclose passwords to an agent that checks no node of the cluster.
    const checks = node.checks.filter(
      ({ options }) =>
        !agent.location.isCertified || !hasSecrets(options) || agent.checksNodeIn(node.node.cluster),
    );
    if (checks.length > 0) agent.probe({ ...node, checks }, durationMs, this.#options.clock.monotonicMs());
  }

  apply(agentId: string, bundle: Bundle): boolean {
    const connection = this.#connectionOf(agentId);
    connection?.bundles.set(bundle.balancer, bundle);
    return connection !== null;
  }

  run(agentId: string, order: RunOrder): boolean {
    const connection = this.#connectionOf(agentId);
    connection?.runs.set(order.start.trigger, order);
    return connection !== null;
  }

  /** Connects a module that has just started to the open streams. */
  attach(module: LinkHooks): void {
    for (const agent of this.#agents.values()) agent.attach(module);
  }

  listen(listener: FleetListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Ends all streams with STOPPING. No agent is reported as lost, because it is the coordinator that leaves. */
  close(): void {
    const error = new ClusterduckError(
      "STOPPING",
      `Coordinator "${this.#options.coordinatorId}" is stopping`,
    );
    this.#stopping.abort(error);
    this.#stopSilenceWatch();
    this.#publisher.close();
    for (const unsubscribe of this.#subscriptions) unsubscribe();
    this.#listeners.clear();
    for (const agent of this.#agents.values()) agent.connection?.end(error);
  }

  #connectionOf(agentId: string): AgentConnection | null {
    return this.#agents.get(agentId)?.connection ?? null;
  }

  async *#serve(...[requests, context, relayed]: Parameters<ServeAgent>): AsyncGenerator<AgentResponse> {
    const { clock } = this.#options;
    const iterator = requests[Symbol.asyncIterator]();
    const hello = await this.#admission.admit(iterator, context);
    const existing = this.#agents.get(hello.id);
    try {
      if (existing !== undefined) assertMayConnect(hello, existing, clock.monotonicMs(), this.#tuning);
    } catch (thrown) {
      yield {
        message: { case: "duplicateAgent", value: { guardedRunIds: [...(existing?.guardedRunIds ?? [])] } },
      };
      throw thrown;
    }
    const { agent, connection } = this.#connect(hello, verifyLocation(hello, context, this.#currentHost()));
    agent.certificate = context.certificate;
    if (relayed !== undefined) relayed.onRepeat = () => this.#onRepeatedHeartbeat(agent, connection);
    const endConnection = () =>
      connection.end(
        context.signal.reason === CONNECTION_RESET
          ? CONNECTION_RESET
          : new ClusterduckError("UNREACHABLE", "the connection was lost"),
      );
    context.signal.addEventListener("abort", endConnection, { once: true });
    if (context.signal.aborted) endConnection();
    try {
      yield this.#publisher.welcome(agent);
      const options = {
        ...this.#options,
        plan: this.#plan,
        listeners: this.#listeners,
        tuning: this.#tuning,
      };
      // Reading runs concurrently with writing. A read error ends the connection, and with it the writing.
      void readAgentMessages(agent, connection, iterator, options);
      yield* connection.messages();
      throw connection.ended.reason;
    } finally {
      context.signal.removeEventListener("abort", endConnection);
      endConnection();
    }
  }

  /** Cached, because listing the network interfaces is the slowest part of a hello. */
  #currentHost(): HostLocation {
    const { clock, networkIdentity } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#host === null || nowMs - this.#host.readAtMs > HOST_CACHE_MS)
      this.#host = { host: hostname(), addresses: localAddresses(), networkIdentity, readAtMs: nowMs };
    return this.#host;
  }

  #connect(
    hello: AgentHello,
    location: VerifiedLocation,
  ): { agent: FleetAgent; connection: AgentConnection } {
    const { id, host, bootId, version } = hello;
    const nowMs = this.#options.clock.monotonicMs();
    const existing = this.#agents.get(id);
    const agent = existing ?? new FleetAgent(hello, location, nowMs);
    this.#connects.recordArrival();
    const connection = new AgentConnection({
      ...this.#publisher.sourcesFor(agent),
      grantSlowHeartbeatMs: () => this.#grantSlowHeartbeatMs(agent),
    });
    const previous = agent.connection;
    const hasChanged =
      agent.isAnnounced && !isDeepStrictEqual(announcedFieldsOf(agent.hello), announcedFieldsOf(hello));
    const lastSequence = agent.connect(hello, location, connection, nowMs);
    previous?.end(
      new ClusterduckError("CONFLICT", `Agent "${id}" has opened a newer stream from host "${host}"`),
    );
    // Does not wait for the stream's last message to be sent, because a stalled agent reads none.
    connection.ended.addEventListener("abort", () => this.#disconnect(agent, connection), { once: true });
    this.#agents.set(id, agent);
    agent.heartbeatIntervalMs = this.#heartbeatIntervalMs(this.#tuning);
    this.#observers.set(id, agent);
    this.#publisher.sendAssignments(this.#plan.setAgent(id, agent.toPlannedAgent()));
    this.#options.logger.info("agent.connected", { agent: id, host, boot: bootId, version });
    connection.acknowledge(lastSequence);
    connection.sendTls();
    for (const module of this.#options.modules.running) agent.attach(module);
    this.#notifyConnected(agent, hasChanged);
    return { agent, connection };
  }

  #notifyConnected(agent: FleetAgent, hasChanged: boolean): void {
    const { hello } = agent;
    if (!agent.isAnnounced || hasChanged) {
      agent.isAnnounced = true;
      const session = agent.session();
      for (const listener of this.#listeners) listener.onFound?.(session);
    }
    for (const outcome of hello.proxies) {
      for (const listener of this.#listeners) listener.onApplied?.(hello.id, outcome);
    }
    for (const listener of this.#listeners) listener.onStream?.(hello.id);
    this.#options.onDeclared(agent.toPlannedAgent(), hello);
  }

  #disconnect(agent: FleetAgent, connection: AgentConnection): void {
    // The agent is not lost if a newer stream has replaced this one.
    if (agent.connection !== connection) return;
    const error = connection.ended.reason as ClusterduckError;
    agent.connection = null;
    agent.lostCause = error.message;
    agent.hasGoneSilent = error.code === "TIMED_OUT";
    agent.wasReset = error === CONNECTION_RESET;
    agent.isAnnounced = false;
    if (this.#stopping.signal.aborted) return;
    this.#observers.delete(agent.hello.id);
    this.#publisher.sendAssignments(this.#plan.setAgent(agent.hello.id, agent.toPlannedAgent()));
    this.#options.logger.warn("agent.lost", { agent: agent.hello.id, cause: agent.lostCause });
    const session = agent.session();
    for (const listener of this.#listeners) listener.onLost?.(session, agent.lostCause);
  }

  /** A stream worker has received an unchanged heartbeat. Returns whether the last acknowledgement is still valid. */
  #onRepeatedHeartbeat(agent: FleetAgent, connection: AgentConnection): boolean {
    if (agent.connection !== connection) return false;
    agent.lastMessageAtMs = this.#options.clock.monotonicMs();
    if (connection.hasAcknowledged(agent.lastSequence)) return true;
    agent.acknowledge();
    return false;
  }

  /**
   * While many agents connect, the others use the default interval for the fleet's size if theirs is shorter. Their
   * heartbeats would slow the handshakes, and arrive too late themselves.
   * @returns That interval, or 0 for the agent's usual one.
   */
  #grantSlowHeartbeatMs(agent: FleetAgent): number {
    if (!this.#connects.isActive || agent.guardedRunIds.length > 0) return 0;
    // Whole seconds, so that a stream worker can repeat most acknowledgements.
    const intervalMs = Math.floor(this.#heartbeatIntervalMs(FLEET_TUNING) / 1_000) * 1_000;
    if (intervalMs <= agent.heartbeatIntervalMs) return 0;
    agent.mayBeSilentUntilMs = this.#options.clock.monotonicMs() + this.#tuning.heartbeatsMissed * intervalMs;
    return intervalMs;
  }

  /** Grows with the fleet, so that all heartbeats together take a small share of a core. */
  #heartbeatIntervalMs({ heartbeatMinMs, heartbeatMaxMs, heartbeatPerAgentMs }: FleetTuning): number {
    // After a start, the agents that have not reconnected yet count too.
    const agents = Math.max(this.#agents.size, this.#options.replica.state.agents.size);
    return Math.min(heartbeatMaxMs, Math.max(heartbeatMinMs, agents * heartbeatPerAgentMs));
  }

  /** Updates the agents after a state change. `applied` is null if a snapshot replaced the state. */
  #onStateChange(applied: AppliedEntry | null): void {
    if (applied === null) {
      // The snapshot may include removals whose log entries this coordinator never received.
      for (const id of this.#agents.keys()) if (!this.#options.replica.state.agents.has(id)) this.#forget(id);
    } else if (applied.command?.type === "removeAgent" && applied.result.isAccepted) {
      if (applied.command.isConnectedToo === true) this.#evict(applied.command.agentId);
      this.#forget(applied.command.agentId);
    }
    this.#publisher.sendAssignments(this.#plan.onStateChange(applied));
    this.#publisher.onStateChange(applied);
  }

  /** Ends the stream of a removed agent, whose certificate is revoked. */
  #evict(agentId: string): void {
    const hint = `To add it again: duckctl agents add ${agentId}`;
    const error = new ClusterduckError("PERMISSION_DENIED", `Agent "${agentId}" was removed`, { hint });
    this.#connectionOf(agentId)?.end(error);
  }

  /** Drops a removed or long-lost agent from memory, unless it is connected. */
  #forget(agentId: string): void {
    if (this.#agents.get(agentId)?.connection !== null) return;
    this.#agents.delete(agentId);
    this.#publisher.sendAssignments(this.#plan.setAgent(agentId, null));
  }
}
