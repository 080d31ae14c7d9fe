import { isDeepStrictEqual } from "node:util";
import { scheduledChecks } from "../../common/config/node-checks.js";
import type { ScheduledNode } from "../../common/model/assignment.js";
import { memoizeByObject } from "../../common/memoize.js";
import { GroupedMap } from "../state/grouped-map.js";
import { parseAddress } from "../../common/model/address.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { regroupedClustersOf } from "../cluster-types/promotions.js";
import { rulesOf } from "../cluster-types/rules-of.js";
import type { RuleState } from "../cluster-types/rules.js";
import { canonicalHost } from "./agent-location.js";
import type { VerifiedLocation } from "./agent-location.js";
import { mayAccessCluster } from "./fleet.js";
import type { AppliedEntry } from "../replica/replica.js";
import { definitionOf } from "../state/commands.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { networkScopeOf, commonNetwork } from "../state/nodes/network-scope.js";
import { clusterConfig, clusterNodes, declaredNodes } from "../state/state.js";

export type PlannedAgent = VerifiedLocation & { readonly id: string; readonly isConnected: boolean };

type PlanState = RuleState & Pick<StateView, "members">;

/** Placeholder for the host of loopback and unix addresses. */
const LOCAL_HOST = "";

/**
 * Assigns each node to a local agent, which checks it: the agent that declared the node, or else one whose host has the
 * node's address. Among several, a connected agent wins, then the lowest ID, so that all coordinators agree. The cost
 * of adding or removing an agent does not depend on the size of the fleet.
 */
export class AssignmentPlan {
  readonly #replica: { readonly state: PlanState };
  readonly #networkIdentity: string;
  readonly #agents = new Map<string, PlannedAgent>();
  readonly #byHost = new GroupedMap<string, PlannedAgent>();
  readonly #byNetwork = new GroupedMap<string, PlannedAgent>();
  /** Agents connected here that the leader considers lost. Another agent's declaration may take their nodes. */
  readonly #lostByLeader = new Set<string>();
  /** Nodes that no agent has declared, by host. Null after a change, and rebuilt on demand. */
  #undeclared: Map<string, NodeKey[]> | null = null;

  /** @param networkIdentity This coordinator's, to which configured loopback and unix addresses refer. */
  constructor(replica: { readonly state: PlanState }, networkIdentity: string) {
    this.#replica = replica;
    this.#networkIdentity = networkIdentity;
  }

  /** Adds, updates or (with null) removes an agent. Returns the agents whose assignment may change. */
  setAgent(id: string, agent: PlannedAgent | null): ReadonlySet<string> {
    const before = this.#agents.get(id) ?? null;
    const nodes = this.#nodesAt(
      [before, agent].flatMap((each) => (each === null ? [] : this.#hostsOf(each))),
    );
    const localAgents = (): readonly string[] => nodes.flatMap((record) => this.#localAgentOf(record) ?? []);
    const formerLocalAgents = localAgents();
    if (before !== null) {
      this.#agents.delete(id);
      this.#byNetwork.delete(before.networkIdentity, id);
      for (const host of verifiedHostsOf(before)) this.#byHost.delete(host, id);
    }
    if (agent !== null) {
      this.#agents.set(id, agent);
      this.#byNetwork.set(agent.networkIdentity, id, agent);
      for (const host of verifiedHostsOf(agent)) this.#byHost.set(host, id, agent);
    }
    this.#updateLostByLeader(id);
    return new Set([id, ...formerLocalAgents, ...localAgents()]);
  }

  /** Returns the agents whose assignment may have changed. `applied` is null if a snapshot replaced the state. */
  onStateChange(applied: Pick<AppliedEntry, "command" | "events"> | null): readonly string[] | "all" {
    const { command, events = [] } = applied ?? {};
    if (command != null && !definitionOf(command).updates.includes("observers")) return [];
    if (command?.type === "agentFound" || command?.type === "agentLost") {
      this.#updateLostByLeader(command.type === "agentFound" ? command.agent.id : command.agentId);
      return [];
    }
    if (command?.type === "declareNodes")
      return [command.agentId, ...this.#lostByLeader, ...this.#sharingAgentsOf(events)];
    const regrouped = command == null ? null : regroupedClustersOf(this.#replica.state, command, events);
    if (regrouped !== null) return this.#sharingAgentsOf(regrouped);
    if (applied === null) for (const id of this.#agents.keys()) this.#updateLostByLeader(id);
    this.#undeclared = null;
    return "all";
  }

  /** The ID of the node's local agent, connected or not. Null if it has none. */
  localAgentOf(node: NodeRef): string | null {
    const record = this.#replica.state.nodes.get(nodeKey(node));
    return record === undefined ? null : this.#localAgentOf(record);
  }

  isAssigned(agentId: string, node: NodeRef): boolean {
    const { state } = this.#replica;
    const record = state.nodes.get(nodeKey(node));
    return (
      record !== undefined && this.#localAgentOf(record) === agentId && scheduledNode(state, record) !== null
    );
  }

  assignmentOf(agentId: string): ReadonlyMap<NodeKey, ScheduledNode> {
    const { state } = this.#replica;
    const agent = this.#agents.get(agentId);
    const hosts = agent === undefined ? [] : this.#hostsOf(agent);
    const assignment = new Map<NodeKey, ScheduledNode>();
    for (const record of [...declaredNodes(state, agentId), ...this.#nodesAt(hosts)]) {
      const scheduled = this.#localAgentOf(record) === agentId ? scheduledNode(state, record) : null;
      if (scheduled === null) continue;
      const rules = rulesOf(clusterConfig(state, record.cluster));
      assignment.set(nodeKey(record), rules.completeAssignment(state, record, scheduled));
    }
    return assignment;
  }

  /** Nodes without a local agent on hosts that this agent claims but could not prove. */
  unverifiedNodesOf(agentId: string): readonly NodeKey[] {
    const claimed = this.#nodesAt(nonLoopbackHosts(this.#agents.get(agentId)?.unverified ?? []));
    return claimed.filter((record) => this.#localAgentOf(record) === null).map(nodeKey);
  }

  /** The network in which a loopback or unix address is valid. Null if unknown, undefined for any other address. */
  networkOf(node: NodeRef): string | null | undefined {
    const { state } = this.#replica;
    const record = state.nodes.get(nodeKey(node));
    if (record === undefined || hostOf(record) !== LOCAL_HOST) return undefined;
    const declarer = record.declaredBy === null ? undefined : this.#agents.get(record.declaredBy);
    // For an agent that has not connected since this coordinator started, use the replicated state.
    return (
      declarer?.networkIdentity ?? networkScopeOf(record, { state, networkIdentity: this.#networkIdentity })
    );
  }

  agentsIn(network: string | null): readonly string[] {
    return network === null ? [] : [...this.#byNetwork.of(network).keys()];
  }

  #updateLostByLeader(id: string): void {
    const isLost = this.#replica.state.agents.get(id)?.state === "lost";
    if (isLost && this.#agents.get(id)?.isConnected === true) this.#lostByLeader.add(id);
    else this.#lostByLeader.delete(id);
  }

  #localAgentOf(record: NodeRecord): string | null {
    let agentId = record.declaredBy;
    if (agentId === null) for (const host of hostsOfNode(record)) agentId ??= this.#agentAt(host);
    // Checks reveal details of their cluster and may contain passwords, so the certificate must cover it.
    return agentId !== null && mayAccessCluster(this.#agents.get(agentId) ?? {}, record.cluster)
      ? agentId
      : null;
  }

  #agentAt(host: string): string | null {
    if (host === LOCAL_HOST && commonNetwork(this.#replica.state, this.#networkIdentity) === null)
      return null;
    const candidates =
      host === LOCAL_HOST ? this.#byNetwork.of(this.#networkIdentity) : this.#byHost.of(host);
    let preferred: PlannedAgent | null = null;
    for (const agent of candidates.values())
      if (preferred === null || isPreferred(agent, preferred)) preferred = agent;
    return preferred?.id ?? null;
  }

  #hostsOf(agent: PlannedAgent): readonly string[] {
    return [
      ...verifiedHostsOf(agent),
      ...(agent.networkIdentity === this.#networkIdentity ? [LOCAL_HOST] : []),
    ];
  }

  #nodesAt(hosts: readonly string[]): readonly NodeRecord[] {
    const { nodes } = this.#replica.state;
    const keys = hosts.flatMap((host) => (this.#undeclared ??= undeclaredByHost(nodes)).get(host) ?? []);
    return [...new Set(keys)].flatMap((key) => nodes.get(key) ?? []);
  }

  /** The local agents of these clusters' nodes, where a node's assignment depends on the other nodes. */
  #sharingAgentsOf(changes: readonly { readonly cluster: string }[]): readonly string[] {
    const { state } = this.#replica;
    return [...new Set(changes.map(({ cluster }) => cluster))]
      .filter((cluster) => rulesOf(clusterConfig(state, cluster)).hasSharedAssignments(state, cluster))
      .flatMap((cluster) =>
        clusterNodes(state, cluster).flatMap((record) => this.#localAgentOf(record) ?? []),
      );
  }
}

function undeclaredByHost(nodes: PlanState["nodes"]): Map<string, NodeKey[]> {
  const byHost = new Map<string, NodeKey[]>();
  for (const [key, record] of nodes) {
    if (record.declaredBy !== null) continue;
    for (const host of hostsOfNode(record)) {
      const known = byHost.get(host);
      if (known === undefined) byHost.set(host, [key]);
      else known.push(key);
    }
  }
  return byHost;
}

type AssignmentDiff = {
  readonly changed: readonly ScheduledNode[];
  readonly removed: readonly NodeRef[];
};

export function diffAssignments(
  before: ReadonlyMap<NodeKey, ScheduledNode>,
  after: ReadonlyMap<NodeKey, ScheduledNode>,
): AssignmentDiff {
  const changed = [...after]
    .filter(([key, node]) => !isSameScheduledNode(before.get(key), node))
    .map(([, node]) => node);
  const removed = [...before].filter(([key]) => !after.has(key)).map(([, { node }]) => node);
  return { changed, removed };
}

function isSameScheduledNode(before: ScheduledNode | undefined, after: ScheduledNode): boolean {
  if (before === undefined || before.epoch !== after.epoch || before.clusterType !== after.clusterType)
    return false;
  if (!isDeepStrictEqual(before.guard, after.guard)) return false;
  if (!isDeepStrictEqual(before.observedGuard, after.observedGuard)) return false;
  return before.checks === after.checks || isDeepStrictEqual(before.checks, after.checks);
}

function isPreferred(one: PlannedAgent, other: PlannedAgent): boolean {
  return one.isConnected === other.isConnected ? one.id < other.id : one.isConnected;
}

/**
 * What the local agent needs to check a node. Null if the cluster is not configured or has no checks, except that a
 * declared node is assigned even without checks, so that its agent does not stop the server yet.
 */
function scheduledNode(state: PlanState, record: NodeRecord): ScheduledNode | null {
  const cluster = clusterConfig(state, record.cluster);
  if (cluster === undefined || (cluster.checks.length === 0 && record.declaredBy === null)) return null;
  return {
    node: { cluster: record.cluster, addr: record.addr },
    epoch: record.epoch,
    clusterType: cluster.type,
    checks: scheduledChecks(state.config.value, cluster, record),
  };
}

/**
 * The canonical host of the node's address, followed by its resolved IP address, if any. Cached, because parsing an
 * address costs more than the rest of the lookup, and every report needs it.
 */
const hostsOfNode = memoizeByObject((record: NodeRecord): readonly [string, ...string[]] => {
  const address = parseAddress(record.addr);
  return address.kind === "unix" || isLoopbackHost(address.host)
    ? [LOCAL_HOST]
    : [canonicalHost(address.host), ...nonLoopbackHosts([record.ip ?? ""])];
});

function hostOf(record: NodeRecord): string {
  return hostsOfNode(record)[0];
}

function verifiedHostsOf({ addresses, host }: PlannedAgent): readonly string[] {
  return nonLoopbackHosts([...addresses, host]);
}

/** Canonical hosts without loopback ones: an agent that claimed one would be assigned another machine's nodes. */
function nonLoopbackHosts(claimed: readonly string[]): readonly string[] {
  return claimed.filter((host) => host !== "" && !isLoopbackHost(host)).map(canonicalHost);
}
