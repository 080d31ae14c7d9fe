import { hostname } from "node:os";
import { isDeepStrictEqual } from "node:util";
import { create } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ScheduledNode } from "../../checks/schedule.js";
import type { Clock } from "../../common/clock.js";
import type { CheckConfig } from "../../common/config/model.js";
import { hasSecrets } from "../../common/config/secrets.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { RefusalLog } from "../../common/grpc/refusals.js";
import { bindService } from "../../common/grpc/service.js";
import type { BoundService } from "../../common/grpc/service.js";
import type { Logger } from "../../common/logger.js";
import type { Bundle } from "../../common/model/delivery.js";
import type { LeaseResponse } from "../../common/model/lease.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { PoolOrder } from "../../common/model/pool.js";
import { localAddresses } from "../../common/net/host-identity.js";
import { decodeOutcome } from "../../common/wire/bundle.js";
import { decodeLeaseRequest } from "../../common/wire/lease.js";
import { encodePoolOrders } from "../../common/wire/pool.js";
import { invalid, toUint64 } from "../../common/wire/values.js";
import { AgentService, PrimariesSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ConnectRequest } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { decodeEnd } from "../../triggers/order.js";
import type { RunOrder } from "../../triggers/order.js";
import type { Replica } from "../log/replica/replica.js";
import { definitionOf } from "../state/commands.js";
import { isWanted } from "../state/pool-servers.js";
import { listed } from "../state/state.js";
import { AgentDoor, assertMayConnect } from "./admit-agent.js";
import { AgentConnection } from "./agent-connection.js";
import type { Response } from "./agent-connection.js";
import type { AgentHello, DeclaredNode } from "./agent-hello.js";
import { FleetAgent, introductionOf } from "./agent.js";
import { shownPlace } from "./agent-place.js";
import type { ShownPlace } from "./agent-place.js";
import { Plan } from "./assignment.js";
import { Broadcast } from "./broadcast.js";
import { FLEET_TUNING, arrivalMs, restMs } from "./fleet.js";
import type { AgentSession, Fleet, FleetListener, FleetTuning } from "./fleet.js";
import { mayKnow } from "./may-declare.js";
import type { Declarer } from "./may-declare.js";
import { ObserverRing } from "./observers.js";
import type { ObserverCandidate } from "./observers.js";
import { ServicesTold } from "./services-told.js";
import type { ServicesSource } from "./services-told.js";
import { SilenceWatch } from "./silence.js";
import type { ServeAgent } from "./workers/relayed-call.js";

type FleetMember = { readonly id: string; readonly agentAddress: string };

export interface PrimariesSource {
  readonly current: () => MessageInitShape<typeof PrimariesSchema>;
  /** Calls when they are others, or when they can be told again. The returned function ends it. */
  readonly onChange: (listener: () => void) => () => void;
}

export type FleetOptions = {
  readonly coordinatorId: string;
  /** Of this program: agents of another major version are refused. */
  readonly version: string;
  /** Of this process (`common/net/host-identity.ts`). */
  readonly networkIdentity: string;
  readonly replica: Pick<Replica, "state" | "onApplied" | "onReplaced">;
  /** All coordinators, for agents that know only one. */
  readonly members: () => readonly FleetMember[];
  /** Who leads the Redis clusters. */
  readonly primaries: PrimariesSource;
  /** Where new traffic may go. */
  readonly services: ServicesSource;
  /** Whether this coordinator knows a leader: agents judge by themselves while nobody decides. */
  readonly isLed: () => boolean;
  /** The nodes an agent declares, at each of its Hellos: whoever leads proposes `declareNodes` when they differ. */
  readonly onDeclared: (agent: Declarer, nodes: readonly DeclaredNode[]) => void;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tuning?: Partial<FleetTuning>;
};

export type FleetServer = Fleet & {
  /** For `createGrpcServer`. */
  readonly service: BoundService;
  /** The same for streams that workers hold. */
  readonly serve: ServeAgent;
  /** What each connected agent declares: a new leader looks whether all of it is committed. */
  declarations(): ReadonlyMap<string, readonly DeclaredNode[]>;
  /** Ends all streams with STOPPING. Nobody is reported lost: it is we who go. */
  close(): void;
};

export function createFleet(options: FleetOptions): FleetServer {
  return new StreamFleet(options);
}

class StreamFleet implements FleetServer {
  readonly serve: ServeAgent = (...call) => this.#serve(...call);
  readonly service = bindService(AgentService, { connect: this.serve }, ["agent"]);
  readonly #options: FleetOptions;
  readonly #tuning: FleetTuning;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #door: AgentDoor;
  readonly #silence: SilenceWatch;
  readonly #agents = new Map<string, FleetAgent>();
  readonly #listeners = new Set<FleetListener>();
  readonly #unshownLog: RefusalLog;
  readonly #subscriptions: readonly (() => void)[];
  readonly #stopping = new AbortController();
  readonly #plan: Plan;
  /** Those that are connected. */
  readonly #observers = new ObserverRing<FleetAgent>();
  readonly #news: Readonly<
    Record<"work" | "members" | "poolOrders" | "primaries" | "services", Broadcast<FleetAgent>>
  >;
  readonly #newcomers = new Set<AgentConnection>();
  /** Null until an agent asks. */
  #hearPrimaries: (() => void) | null = null;
  #hearServices: (() => void) | null = null;

  constructor(options: FleetOptions) {
    this.#options = options;
    this.#tuning = { ...FLEET_TUNING, ...options.tuning };
    this.#clock = options.clock;
    this.#logger = options.logger;
    this.#unshownLog = new RefusalLog(options.logger);
    this.#plan = new Plan(options.replica, options.networkIdentity);
    const toAll = (tell: (agent: FleetAgent) => unknown) =>
      new Broadcast(this.#clock, () => this.#agents.values(), tell);
    this.#news = {
      work: toAll(({ connection }) => connection?.sendAssignment()),
      members: toAll(({ connection }) => connection?.sendMembers()),
      poolOrders: toAll(({ connection }) => connection?.sendPoolOrders()),
      primaries: toAll(({ hello, connection }) => hello.answersSentinel && connection?.sendPrimaries()),
      services: toAll(({ hello, connection }) => {
        if (hello.answersDiscovery && connection !== null && !this.#newcomers.has(connection))
          connection.sendServices();
      }),
    };
    this.#door = new AgentDoor({ ...options, tuning: this.#tuning, stopping: this.#stopping.signal });
    this.#silence = new SilenceWatch(this.#clock, this.#tuning, () => this.#agents.values(), {
      onSilent: (agent, cause) => agent.connection?.end(new ClusterduckError("TIMED_OUT", cause)),
      onForgotten: (agent) => this.#forget(agent.hello.id),
    });
    const { replica } = options;
    this.#subscriptions = [
      replica.onApplied((applied) => {
        if (applied.command?.type === "removeAgent" && applied.result.isAccepted) {
          if (applied.command.isConnectedToo === true) this.#dismiss(applied.command.agentId);
          this.#forget(applied.command.agentId);
        }
        this.#reassign(this.#plan.follow(applied));
        const { command, result } = applied;
        if (result.isAccepted && command !== null && definitionOf(command).updates.pools)
          this.#news.poolOrders.send();
        if (result.isAccepted && (command?.type === "setMember" || command?.type === "removeMember")) {
          this.#news.members.send();
        }
      }),
      replica.onReplaced(() => {
        // Removed while this coordinator was away, which then hears of the result only.
        for (const id of this.#agents.keys()) if (!replica.state.agents.has(id)) this.#forget(id);
        this.#reassign(this.#plan.follow(null));
        this.#news.members.send();
        this.#news.poolOrders.send();
      }),
    ];
  }

  sessions(): readonly AgentSession[] {
    return [...this.#agents.values()].map((agent) => agent.session());
  }

  agentBeside(node: NodeRef): string | null {
    return this.#plan.beside(node);
  }

  canReach(node: NodeRef): boolean {
    const home = this.#plan.networkOf(node);
    return home === undefined || home === this.#options.networkIdentity;
  }

  observersElsewhere(node: NodeRef): readonly ObserverCandidate[] {
    const home = this.#plan.networkOf(node);
    const neighbour = this.#plan.beside(node);
    const isFit = (agent: FleetAgent): boolean =>
      agent.connection !== null && agent.hello.id !== neighbour && mayKnow(agent.shown, node.cluster);
    const found =
      home === undefined
        ? this.#observers.near(node, isFit)
        : this.#plan
            .agentsIn(home)
            .flatMap((id) => this.#agents.get(id) ?? [])
            .filter(isFit);
    return found.map(({ hello }) => hello);
  }

  probe(agentId: string, node: ScheduledNode, durationMs: number): void {
    const agent = this.#agents.get(agentId);
    const checks =
      agent === undefined ? [] : node.checks.filter((check) => this.#mayRun(agent, node.node, check));
    if (checks.length === 0) return;
    agent?.probe({ ...node, checks }, durationMs, this.#clock.monotonicMs());
  }

  apply(agentId: string, bundle: Bundle): boolean {
    const connection = this.#agents.get(agentId)?.connection;
    connection?.bundles.set(bundle.balancer, bundle);
    return connection !== null && connection !== undefined;
  }

  run(agentId: string, order: RunOrder): boolean {
    const connection = this.#agents.get(agentId)?.connection;
    connection?.runs.set(order.start.trigger, order);
    return connection !== null && connection !== undefined;
  }

  lease(agentId: string, lease: LeaseResponse): void {
    this.#agents.get(agentId)?.connection?.lease(lease);
  }

  listen(listener: FleetListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  declarations(): ReadonlyMap<string, readonly DeclaredNode[]> {
    const connected = [...this.#agents.values()].filter(({ connection }) => connection !== null);
    return new Map(connected.map(({ hello }) => [hello.id, hello.nodes]));
  }

  close(): void {
    const stopping = new ClusterduckError(
      "STOPPING",
      `Coordinator "${this.#options.coordinatorId}" is stopping`,
    );
    this.#stopping.abort(stopping);
    this.#silence.close();
    for (const news of Object.values(this.#news)) news.close();
    this.#hearPrimaries?.();
    this.#hearServices?.();
    for (const unsubscribe of this.#subscriptions) unsubscribe();
    this.#listeners.clear();
    for (const agent of this.#agents.values()) agent.connection?.end(stopping);
  }

  async *#serve(...[requests, context, relayed]: Parameters<ServeAgent>): AsyncGenerator<Response> {
    const iterator = requests[Symbol.asyncIterator]();
    const hello = await this.#door.letIn(iterator, context);
    const { networkIdentity } = this.#options;
    const own = { host: hostname(), addresses: localAddresses(), networkIdentity };
    const { agent, connection } = this.#connect(hello, shownPlace(hello, context, own));
    agent.certificate = context.certificate;
    if (relayed !== undefined) relayed.onBeat = () => this.#hearAgain(agent, connection);
    const onGone = () => connection.end(new ClusterduckError("UNREACHABLE", "the connection was lost"));
    context.signal.addEventListener("abort", onGone, { once: true });
    if (context.signal.aborted) onGone();
    try {
      yield this.#welcome(agent);
      // Reads beside the writing below; what it throws ends the connection, and with it the writing.
      void this.#read(agent, connection, iterator);
      yield* connection.messages();
      throw connection.ended.reason;
    } finally {
      context.signal.removeEventListener("abort", onGone);
      onGone();
    }
  }

  #connect(hello: AgentHello, place: ShownPlace): { agent: FleetAgent; connection: AgentConnection } {
    const nowMs = this.#clock.monotonicMs();
    const known = this.#agents.get(hello.id);
    if (known !== undefined) assertMayConnect(hello, known, nowMs, this.#tuning);
    const agent = known ?? new FleetAgent(hello, place, nowMs);
    const told = new ServicesTold(hello.servicesDigest, place);
    const connection = new AgentConnection({
      assignment: () => this.#nextAssignment(agent),
      members: () => ({ message: { case: "members", value: { members: this.#members() } } }),
      primaries: () => this.#primaries(agent),
      poolOrders: () => this.#poolOrders(agent.hello.id),
      services: () => this.#services(told),
      isLed: this.#options.isLed,
    });
    const previous = agent.connection;
    const isNews = !isDeepStrictEqual(introductionOf(agent.hello), introductionOf(hello));
    const lastSequence = agent.connect(hello, place, connection, nowMs);
    previous?.end(
      new ClusterduckError(
        "CONFLICT",
        `Agent "${hello.id}" has opened a newer stream from host "${hello.host}"`,
      ),
    );
    // At once, not when the stream's last message has left: an agent that stands still takes none.
    connection.ended.addEventListener("abort", () => this.#disconnect(agent, connection), { once: true });
    this.#agents.set(hello.id, agent);
    agent.heartbeatIntervalMs = this.#heartbeatIntervalMs();
    this.#observers.set(hello.id, agent);
    this.#reassign(this.#plan.place(hello.id, agent.place()));
    this.#logger.info("agent.connected", {
      agent: hello.id,
      host: hello.host,
      boot: hello.bootId,
      version: hello.version,
    });
    connection.acknowledge(lastSequence);
    if (hello.serverCommands.length > 0 || this.#poolOrdersOf(hello.id).length > 0)
      connection.sendPoolOrders();
    if (hello.answersSentinel) {
      this.#hearPrimaries ??= this.#options.primaries.onChange(() => this.#news.primaries.send());
      connection.sendPrimaries();
    }
    if (hello.answersDiscovery) {
      this.#hearServices ??= this.#options.services.onChange(() => this.#news.services.send());
      this.#tellAllServices(connection);
    }
    this.#announce(agent, isNews);
    return { agent, connection };
  }

  /** All of a large state takes long to encode: who come at about the same time get the same message. */
  #tellAllServices(connection: AgentConnection): void {
    if (this.#newcomers.add(connection).size > 1) return;
    const { nodes, agents } = this.#options.replica.state;
    const waitMs = Math.min(restMs(4 * nodes.size), arrivalMs(agents.size));
    void this.#clock.sleep(waitMs, this.#stopping.signal).then(() => {
      for (const each of this.#newcomers) each.sendServices();
      this.#newcomers.clear();
    });
  }

  #announce(agent: FleetAgent, isNews: boolean): void {
    const { hello } = agent;
    if (!agent.isFound || isNews) {
      agent.isFound = true;
      const session = agent.session();
      for (const listener of this.#listeners) listener.onFound?.(session);
    }
    for (const outcome of hello.proxies) {
      for (const listener of this.#listeners) listener.onApplied?.(hello.id, outcome);
    }
    for (const listener of this.#listeners) listener.onStream?.(hello.id);
    this.#options.onDeclared(agent.place(), hello.nodes);
  }

  #disconnect(agent: FleetAgent, connection: AgentConnection): void {
    // A newer stream of the same agent has taken over: it is not lost.
    if (agent.connection !== connection) return;
    agent.connection = null;
    const error = connection.ended.reason as ClusterduckError;
    agent.lostCause = error.message;
    agent.hasGoneSilent = error.code === "TIMED_OUT";
    agent.isFound = false;
    if (this.#stopping.signal.aborted) return;
    this.#observers.delete(agent.hello.id);
    this.#reassign(this.#plan.place(agent.hello.id, agent.place()));
    this.#logger.warn("agent.lost", { agent: agent.hello.id, cause: agent.lostCause });
    const session = agent.session();
    for (const listener of this.#listeners) listener.onLost?.(session, agent.lostCause);
  }

  async #read(
    agent: FleetAgent,
    connection: AgentConnection,
    iterator: AsyncIterator<ConnectRequest>,
  ): Promise<void> {
    try {
      for (;;) {
        const next = await iterator.next();
        if (connection.ended.aborted) return;
        if (next.done === true) throw new ClusterduckError("STOPPING", "the agent stopped");
        this.#take(agent, next.value);
      }
    } catch (thrown) {
      // The stream tells its reader, too, that we have ended it.
      if (connection.ended.aborted) return;
      if (thrown instanceof ClusterduckError) {
        connection.end(thrown);
        return;
      }
      this.#logger.error("agent.message_failed", { agent: agent.hello.id, error: thrown });
      connection.end(
        new ClusterduckError("COMMAND_FAILED", `Cannot process a message: ${messageOf(thrown)}`),
      );
    }
  }

  #hearAgain(agent: FleetAgent, connection: AgentConnection): boolean {
    if (agent.connection !== connection) return false;
    agent.lastHeardMs = this.#clock.monotonicMs();
    if (connection.hasAcknowledged(agent.lastSequence, this.#options.isLed())) return true;
    agent.acknowledge();
    return false;
  }

  #take(agent: FleetAgent, { message }: ConnectRequest): void {
    const nowMs = this.#clock.monotonicMs();
    agent.lastHeardMs = nowMs;
    switch (message.case) {
      case "observations": {
        const batch = agent.takeBatch(message.value, nowMs, this.#tuning.acknowledgeEvery);
        if (batch === null) return;
        const { reports, missing } = batch;
        if (missing > 0)
          this.#logger.warn("agent.batches_dropped", { agent: agent.hello.id, batches: missing });
        const asked = reports.filter((report) => this.#isAsked(agent, report));
        for (const listener of this.#listeners) listener.onReports?.(agent.hello.id, asked);
        return;
      }
      case "heartbeat":
        agent.takeHeartbeat(message.value);
        for (const listener of this.#listeners) listener.onHeartbeat?.(agent.hello.id, agent.selfDoubt);
        return;
      case "applied": {
        const outcome = decodeOutcome(message.value);
        for (const listener of this.#listeners) listener.onApplied?.(agent.hello.id, outcome);
        return;
      }
      case "leaseRequest": {
        const { askedAtMs, nodes } = decodeLeaseRequest(message.value);
        const own = nodes.filter(({ node }) => this.agentBeside(node) === agent.hello.id);
        agent.guards = own.flatMap(({ node, state }) => (state === "unable" ? [] : [nodeKey(node)]));
        for (const listener of this.#listeners) listener.onLeaseRequest?.(agent.hello.id, askedAtMs, own);
        return;
      }
      case "runEnded": {
        const end = decodeEnd(message.value);
        for (const listener of this.#listeners) listener.onRunEnded?.(agent.hello.id, end);
        return;
      }
      case "hello":
        throw invalid("a second hello on one stream");
      default:
        // A newer agent may have more to say than we understand.
        return;
    }
  }

  /** A doubt is no reason to tell passwords to those who have nothing to do with the cluster. */
  #mayRun(agent: FleetAgent, { cluster }: NodeRef, { options }: CheckConfig): boolean {
    if (!agent.shown.isCertified || !hasSecrets(options)) return true;
    return agent.checksIn(cluster);
  }

  /** Anybody can say anything of a node: only those count who were asked to look. */
  #isAsked(agent: FleetAgent, { node, takenAtMs }: ObservationReport): boolean {
    return this.#plan.isWorkOf(agent.hello.id, node) || agent.isProbing(nodeKey(node), takenAtMs);
  }

  #welcome(agent: FleetAgent): Response {
    const { state } = this.#options.replica;
    return {
      message: {
        case: "welcome",
        value: {
          clusterId: state.clusterId,
          coordinatorId: this.#options.coordinatorId,
          members: this.#members(),
          heartbeatIntervalMs: agent.heartbeatIntervalMs,
          term: toUint64(state.term),
        },
      },
    };
  }

  #members(): { id: string; agentAddress: string }[] {
    return this.#options.members().map((member) => ({ ...member }));
  }

  /** Grows with the fleet, so that all heartbeats together stay a small share of a core. */
  #heartbeatIntervalMs(): number {
    const { heartbeatMinMs, heartbeatMaxMs, heartbeatPerAgentMs } = this.#tuning;
    // After a start, those that are about to come count too.
    const agents = Math.max(this.#agents.size, this.#options.replica.state.agents.size);
    return Math.min(heartbeatMaxMs, Math.max(heartbeatMinMs, agents * heartbeatPerAgentMs));
  }

  #nextAssignment(agent: FleetAgent): Response | null {
    const { id } = agent.hello;
    const unshown = this.#plan.unshownOf(id);
    if (unshown.length > 0) this.#tellUnshown(id, unshown);
    return agent.nextAssignment(this.#plan.workOf(id), this.#options.replica.state.index);
  }

  /** Its nodes are looked at from elsewhere, which is slower, and impossible where only its host can. */
  #tellUnshown(agent: string, nodes: readonly NodeKey[]): void {
    const message = `Agent "${agent}" claims to be on the host of ${listed(nodes)}, but neither its source address nor its certificate confirms that`;
    const hint = `duckctl tls issue agent ${agent} --host ADDRESS --replace, where ADDRESS is the address of these nodes`;
    this.#unshownLog.tell(message, "agent.place_not_shown", { agent, message, hint });
  }

  /** Its certificate lets nobody in any more. */
  #dismiss(agentId: string): void {
    const removed = new ClusterduckError("PERMISSION_DENIED", `Agent "${agentId}" was removed`, {
      hint: `To add it again: duckctl agents add ${agentId}`,
    });
    this.#agents.get(agentId)?.connection?.end(removed);
  }

  /** Removed by an operator, or lost for long. Should it have connected just now, it is a new agent. */
  #forget(agentId: string): void {
    if (this.#agents.get(agentId)?.connection !== null) return;
    this.#agents.delete(agentId);
    this.#reassign(this.#plan.place(agentId, null));
  }

  /** One that was cut off may know less than the agent: without a leader it tells nothing. */
  #primaries(agent: FleetAgent): Response | null {
    const { primaries, isLed } = this.#options;
    if (!isLed()) return null;
    const value = create(PrimariesSchema, primaries.current());
    const place = agent.place();
    value.clusters = value.clusters.filter(({ name }) => mayKnow(place, name));
    return { message: { case: "primaries", value } };
  }

  /** As for the primaries. */
  #services(told: ServicesTold): Response | null {
    const { services, isLed, replica } = this.#options;
    return isLed() ? told.next(replica.state, services.current()) : null;
  }

  /** Everybody's entries are the same: the newest position has the last word, whoever tells it. */
  #poolOrders(agentId: string): Response {
    const { index } = this.#options.replica.state;
    const value = encodePoolOrders({ index, servers: this.#poolOrdersOf(agentId) });
    return { message: { case: "poolOrders", value } };
  }

  #poolOrdersOf(agentId: string): readonly PoolOrder[] {
    return [...this.#options.replica.state.poolServers.values()]
      .filter((each) => each.agentId === agentId && isWanted(each))
      .map(({ id, cluster, command, isSpare, phase }) => ({
        ...{ id, cluster, command, isSpare },
        isReplaced: phase === "missing",
      }));
  }

  #reassign(agentIds: ReadonlySet<string> | readonly string[] | "all"): void {
    if (agentIds === "all") this.#news.work.send();
    else for (const id of agentIds) this.#agents.get(id)?.connection?.sendAssignment();
  }
}
