import { create } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { Clock } from "../../common/async/clock.js";
import { RefusalLog } from "../../common/grpc/refusal-log.js";
import { publicPem } from "../../common/tls/certificate.js";
import type { TlsView } from "../../common/tls/source.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Catalog } from "../../common/model/discovery/catalog.js";
import type { Services } from "../../common/model/discovery/services.js";
import type { PoolOrder } from "../../common/model/pool.js";
import { encodePoolOrders } from "../../modules/pools/wire.js";
import { toUint64 } from "../../common/wire/values.js";
import { PrimariesSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { AppliedEntry, Replica } from "../replica/replica.js";
import { definitionOf } from "../state/commands.js";
import { shouldRun } from "../state/nodes/pool-servers.js";
import { quoteList } from "../state/state.js";
import type { AgentConnection, MessageSources, AgentResponse } from "./agent-connection.js";
import type { AgentHello } from "./agent-hello.js";
import type { FleetAgent } from "./agent.js";
import type { AssignmentPlan } from "./assignment.js";
import { Broadcast } from "./broadcast.js";
import { reconnectTimeMs, scanPauseMs } from "./fleet.js";
import { mayAccessCluster } from "./declaration-rules.js";
import type { Declarer } from "./declaration-rules.js";
import {
  CATALOG_FORMAT,
  SERVICES_FORMAT,
  SentDiscovery,
} from "../../modules/discovery/coordinator/sent-discovery.js";
import { Storm } from "./storm.js";

export interface ServicesSource {
  readonly current: () => Services;
  readonly catalog: () => Catalog;
  /** Calls `listener` when either may have changed or can be sent again. The returned function unsubscribes. */
  readonly onChange: (listener: () => void) => () => void;
}

export interface PrimariesSource {
  readonly current: () => MessageInitShape<typeof PrimariesSchema>;
  /** Calls `listener` when the primaries change or can be sent again. The returned function unsubscribes. */
  readonly onChange: (listener: () => void) => () => void;
}

export type PublisherOptions = {
  readonly coordinatorId: string;
  readonly replica: Pick<Replica, "state">;
  /** All coordinators, for agents that know only one. */
  readonly members: () => { id: string; agentAddress: string }[];
  readonly primaries: PrimariesSource;
  readonly services: ServicesSource;
  /** Whether this coordinator knows a leader. Without one, agents fall back to their local verdicts. */
  readonly hasLeader: () => boolean;
  readonly tls?: TlsView | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

type Topic = "assignment" | "members" | "poolOrders" | "primaries" | "services" | "tls";

/** After a renewal, agents replace their streams at 50 per second, so that none waits for admission. */
const RECONNECT_PER_AGENT_MS = 20;
const RECONNECT_WITHIN_MIN_MS = 1_000;
/**
 * During a storm, discovery updates go to 1,000 agents per second. Each new agent changes the services of all others,
 * and sending every change would delay heartbeats until agents are dropped.
 */
const STORM_PAUSE_PER_AGENT_MS = 1;
/** An agent with this many nodes gets its next assignment only after a pause. */
const PAUSED_FROM_NODES = 20;
const ASSIGNMENT_PAUSE_PER_NODE_MS = 4;
const ASSIGNMENT_PAUSE_MAX_MS = 1_000;

/** Keeps agents up to date: flags a changed topic for sending on their connections, and builds its message. */
export class AgentPublisher {
  readonly #options: PublisherOptions;
  readonly #plan: Pick<AssignmentPlan, "assignmentOf" | "unverifiedNodesOf">;
  readonly #agents: ReadonlyMap<string, FleetAgent>;
  readonly #broadcasts: Readonly<Record<Topic, Broadcast<FleetAgent>>>;
  readonly #warnings: RefusalLog;
  /** Agents that only reconnect do not count, because they change no service. */
  readonly #joins: Storm;
  readonly #closing = new AbortController();
  /** New connections that wait for their first list of services. */
  readonly #awaitingServices = new Map<AgentConnection, AgentHello>();
  /** By agent ID. Each function asks for another assignment at the end of the pause. */
  readonly #assignmentPauses = new Map<string, () => void>();
  /** Null until the first agent needs the topic. */
  #unsubscribePrimaries: (() => void) | null = null;
  #unsubscribeServices: (() => void) | null = null;
  readonly #unsubscribeTls: (() => void) | undefined;

  constructor(options: PublisherOptions, plan: AssignmentPlan, agents: ReadonlyMap<string, FleetAgent>) {
    this.#options = options;
    this.#plan = plan;
    this.#agents = agents;
    this.#joins = new Storm(options.clock);
    this.#warnings = new RefusalLog(options.logger);
    const toAll = (send: (agent: FleetAgent) => unknown, pauseMs?: () => number): Broadcast<FleetAgent> =>
      new Broadcast(options.clock, () => agents.values(), send, pauseMs);
    const stormPauseMs = (): number => (this.#joins.isActive ? agents.size * STORM_PAUSE_PER_AGENT_MS : 0);
    this.#broadcasts = {
      assignment: toAll(({ connection }) => connection?.sendAssignment()),
      members: toAll(({ connection }) => connection?.sendMembers()),
      poolOrders: toAll(({ connection }) => connection?.sendPoolOrders()),
      primaries: toAll(({ hello, connection }) => hello.answersSentinel && connection?.sendPrimaries()),
      services: toAll(({ hello, connection }) => {
        if (hello.answersDiscovery && connection !== null && !this.#awaitingServices.has(connection))
          sendDiscoveryData(hello, connection);
      }, stormPauseMs),
      tls: toAll(({ connection }) => connection?.sendTls()),
    };
    this.#unsubscribeTls = options.tls?.onChange(() => this.#broadcasts.tls.send());
  }

  welcome({ heartbeatIntervalMs }: FleetAgent): AgentResponse {
    const { coordinatorId, members, replica } = this.#options;
    const { clusterId, term } = replica.state;
    const value = {
      clusterId,
      coordinatorId,
      members: members(),
      heartbeatIntervalMs,
      term: toUint64(term),
      acceptsDeclarations: true,
      offersCatalog: true,
      acceptsSwitchovers: true,
      acceptsChanges: true,
    };
    return { message: { case: "welcome", value } };
  }

  /** The message builders for one stream. Without a leader they omit primaries and services, which may be stale. */
  sourcesFor(agent: FleetAgent, hello: AgentHello, access: Pick<Declarer, "clusters">): MessageSources {
    const sentServices = new SentDiscovery(SERVICES_FORMAT, hello.servicesDigest, access);
    const sentCatalog = new SentDiscovery(CATALOG_FORMAT, hello.catalogDigest ?? "", access);
    const { members, services, replica, hasLeader } = this.#options;
    return {
      primaries: () => (hasLeader() ? this.#primariesMessage(agent) : null),
      services: () => (hasLeader() ? sentServices.next(replica.state, services.current()) : null),
      // An empty catalog before the first configuration would make Consul clients drop all their targets.
      catalog: () =>
        hasLeader() && replica.state.config.revision > 0
          ? sentCatalog.next(replica.state, services.catalog())
          : null,
      poolOrders: () => {
        // All coordinators apply the same log, so the agent follows the orders with the highest index.
        const orders = { index: replica.state.index, servers: this.#poolOrders(agent.hello.id) };
        return { message: { case: "poolOrders", value: encodePoolOrders(orders) } };
      },
      assignment: () => this.#nextAssignmentMessage(agent),
      members: () => ({ message: { case: "members", value: { members: members() } } }),
      tls: () => this.#tlsMessage(),
      hasLeader,
    };
  }

  #tlsMessage(): AgentResponse | null {
    const material = this.#options.tls?.material;
    if (material === undefined) return null;
    const value = {
      authorities: publicPem(material.ca),
      certificate: publicPem(material.cert),
      reconnectWithinMs: RECONNECT_WITHIN_MIN_MS + this.#agents.size * RECONNECT_PER_AGENT_MS,
    };
    return { message: { case: "coordinatorTls", value } };
  }

  /** Sends a new connection the optional topics that its agent needs. */
  sendInitialState(hello: AgentHello, connection: AgentConnection): void {
    const { primaries, services } = this.#options;
    connection.sendTls();
    if (hello.serverCommands.length > 0 || this.#poolOrders(hello.id).length > 0) connection.sendPoolOrders();
    if (hello.answersSentinel) {
      this.#unsubscribePrimaries ??= primaries.onChange(() => this.#broadcasts.primaries.send());
      connection.sendPrimaries();
    }
    if (hello.answersDiscovery) {
      this.#unsubscribeServices ??= services.onChange(() => this.#broadcasts.services.send());
      this.#sendInitialServices(hello, connection);
    }
  }

  sendAssignments(agentIds: ReadonlySet<string> | readonly string[] | "all"): void {
    if (agentIds === "all") this.#broadcasts.assignment.send();
    else for (const id of new Set(agentIds)) this.#sendAssignment(id);
  }

  /** Both sides visit all of an agent's nodes for any change, so the changes of a mass failover share their messages. */
  #sendAssignment(id: string): void {
    const agent = this.#agents.get(id);
    if (agent === undefined || this.#assignmentPauses.has(id)) return void this.#assignmentPauses.get(id)?.();
    agent.connection?.sendAssignment();
    if (agent.assignedCount < PAUSED_FROM_NODES) return;
    let isDue = false;
    this.#assignmentPauses.set(id, () => (isDue = true));
    const pauseMs = Math.min(agent.assignedCount * ASSIGNMENT_PAUSE_PER_NODE_MS, ASSIGNMENT_PAUSE_MAX_MS);
    void this.#options.clock.sleep(pauseMs, this.#closing.signal).then(() => {
      this.#assignmentPauses.delete(id);
      if (isDue && !this.#closing.signal.aborted) this.#sendAssignment(id);
    });
  }

  /** Sends the members and the pool orders if `applied` changed them. It is null if a snapshot replaced the state. */
  onStateChange(applied: AppliedEntry | null): void {
    const command = applied?.result.isAccepted === true ? applied.command : null;
    if (command?.type === "agentFound") this.#joins.recordArrival();
    if (applied === null || command?.type === "setMember" || command?.type === "removeMember")
      this.#broadcasts.members.send();
    if (applied === null || (command !== null && definitionOf(command).updates.includes("pools")))
      this.#broadcasts.poolOrders.send();
  }

  close(): void {
    this.#closing.abort();
    for (const broadcast of Object.values(this.#broadcasts)) broadcast.close();
    this.#unsubscribePrimaries?.();
    this.#unsubscribeServices?.();
    this.#unsubscribeTls?.();
  }

  /** A large state is slow to encode, so agents that connect at about the same time share one message. */
  #sendInitialServices(hello: AgentHello, connection: AgentConnection): void {
    if (this.#awaitingServices.set(connection, hello).size > 1) return;
    const { nodes, agents } = this.#options.replica.state;
    const waitMs = Math.min(scanPauseMs(4 * nodes.size), reconnectTimeMs(agents.size));
    void this.#options.clock.sleep(waitMs, this.#closing.signal).then(() => {
      this.#awaitingServices.forEach(sendDiscoveryData);
      this.#awaitingServices.clear();
    });
  }

  #nextAssignmentMessage(agent: FleetAgent): AgentResponse | null {
    const { id } = agent.hello;
    // These nodes are checked remotely, which is slower, and impossible if only their own host can reach them.
    const unverified = this.#plan.unverifiedNodesOf(id);
    if (unverified.length > 0) {
      const message = `Agent "${id}" claims to be on the host of ${quoteList(unverified)}, but neither its source address nor its certificate confirms that`;
      const hint = `duckctl tls issue agent ${id} --host ADDRESS --replace, where ADDRESS is the address of these nodes`;
      this.#warnings.warn(message, "agent.place_not_shown", { agent: id, message, hint });
    }
    return agent.nextAssignment(this.#plan.assignmentOf(id), this.#options.replica.state.index);
  }

  #primariesMessage(agent: FleetAgent): AgentResponse {
    const value = create(PrimariesSchema, this.#options.primaries.current());
    value.clusters = value.clusters.filter(({ name }) => mayAccessCluster(agent.location, name));
    return { message: { case: "primaries", value } };
  }

  #poolOrders(agentId: string): readonly PoolOrder[] {
    return [...this.#options.replica.state.poolServers.values()]
      .filter((server) => server.agentId === agentId && shouldRun(server))
      .map(({ id, cluster, command, isSpare, phase }) => {
        return { id, cluster, command, isSpare, isReplaced: phase === "missing" };
      });
  }
}

function sendDiscoveryData(hello: AgentHello, connection: AgentConnection): void {
  connection.sendServices();
  if (hello.catalogDigest !== undefined) connection.sendCatalog();
}
