import type { Clock } from "../../common/async/clock.js";
import { RefusalLog } from "../../common/grpc/refusal-log.js";
import { publicPem } from "../../common/tls/certificate.js";
import type { TlsView } from "../../common/tls/source.js";
import type { Logger } from "../../common/logging/logger.js";
import { toUint64 } from "../../common/wire/values.js";
import type { AppliedEntry, Replica } from "../replica/replica.js";
import { quoteList } from "../state/state.js";
import type { MessageSources } from "./agent-connection.js";
import type { AgentResponse } from "./agent-link.js";
import type { FleetAgent } from "./agent.js";
import type { AssignmentPlan } from "./assignment.js";
import { Broadcast } from "../../common/async/broadcast.js";

export type PublisherOptions = {
  readonly coordinatorId: string;
  readonly replica: Pick<Replica, "state">;
  /** All coordinators, for agents that know only one. */
  readonly members: () => { id: string; agentAddress: string }[];
  /** Whether this coordinator knows a leader. Without one, agents fall back to their local verdicts. */
  readonly hasLeader: () => boolean;
  readonly tls?: TlsView | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

type Topic = "assignment" | "members" | "tls";

/** After a renewal, agents replace their streams at 50 per second, so that none waits for admission. */
const RECONNECT_PER_AGENT_MS = 20;
const RECONNECT_WITHIN_MIN_MS = 1_000;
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
  readonly #closing = new AbortController();
  /** By agent ID. Each function asks for another assignment at the end of the pause. */
  readonly #assignmentPauses = new Map<string, () => void>();
  readonly #unsubscribeTls: (() => void) | undefined;

  constructor(options: PublisherOptions, plan: AssignmentPlan, agents: ReadonlyMap<string, FleetAgent>) {
    this.#options = options;
    this.#plan = plan;
    this.#agents = agents;
    this.#warnings = new RefusalLog(options.logger);
    const toAll = (send: (agent: FleetAgent) => unknown): Broadcast<FleetAgent> =>
      new Broadcast(options.clock, () => agents.values(), send);
    this.#broadcasts = {
      assignment: toAll(({ connection }) => connection?.sendAssignment()),
      members: toAll(({ connection }) => connection?.sendMembers()),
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

  /** The message builders for one stream. */
  sourcesFor(agent: FleetAgent): MessageSources {
    const { members, hasLeader } = this.#options;
    return {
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

  sendAssignments(agentIds: ReadonlySet<string> | readonly string[] | "all"): void {
    if (agentIds === "all") this.#broadcasts.assignment.send();
    else for (const id of new Set(agentIds)) this.#sendAssignment(id);
  }

  /** Both sides visit all of an agent's nodes for any change, so the changes of a mass failure share their messages. */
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

  /** Sends the members if `applied` changed them. It is null if a snapshot replaced the state. */
  onStateChange(applied: AppliedEntry | null): void {
    const command = applied?.result.isAccepted === true ? applied.command : null;
    if (applied === null || command?.type === "setMember" || command?.type === "removeMember")
      this.#broadcasts.members.send();
  }

  close(): void {
    this.#closing.abort();
    for (const broadcast of Object.values(this.#broadcasts)) broadcast.close();
    this.#unsubscribeTls?.();
  }

  #nextAssignmentMessage(agent: FleetAgent): AgentResponse | null {
    const { id } = agent.hello;
    // These nodes are checked remotely, which is slower, and impossible if only their own host can reach them.
    const unverified = this.#plan.unverifiedNodesOf(id);
    if (unverified.length > 0) {
      const message = `Agent "${id}" claims to be on the host of ${quoteList(unverified)}, but neither its source address nor its certificate confirms that`;
      const hint = `duckctl tls issue agent ${id} --host HOST... --replace, with the certificate's present hosts and the address of these nodes`;
      this.#warnings.warn(message, "agent.place_not_shown", { agent: id, message, hint });
    }
    return agent.nextAssignment(this.#plan.assignmentOf(id), this.#options.replica.state.index);
  }
}
