import { isDeepStrictEqual } from "node:util";
import type { ScheduledNode } from "../../checks/schedule.js";
import { Grouped } from "../state/grouped.js";
import { formatAddress, parseAddress } from "../../common/model/address.js";
import type { FencingPolicy } from "../../common/model/assignment.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { canonicalHost } from "./agent-place.js";
import type { ShownPlace } from "./agent-place.js";
import { mayKnow } from "./may-declare.js";
import type { AppliedEntry } from "../replica/replica.js";
import { definitionOf } from "../state/commands.js";
import { allows } from "../state/features.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { primaryRecord } from "../state/failover/primary.js";
import { clusterConfig, clusterNodes, declaredNodes } from "../state/state.js";

/** Where an agent stands. */
export type AgentPlace = ShownPlace & { readonly id: string; readonly isConnected: boolean };

type PlanState = Pick<StateView, "config" | "nodes" | "agents" | "members" | "failovers" | "featureLevel">;

/** Stands for the host of loopback and unix addresses. */
const LOCAL = "";

/**
 * Who stands beside which node, and what each agent has to check. A node belongs to the agent that declared it, else to one
 * whose host has the node's address. Of several the connected one, then the first by name, so that every coordinator decides
 * alike. What one agent costs, when it comes or goes, does not depend on how many there are.
 */
export class Plan {
  readonly #replica: { readonly state: PlanState };
  readonly #networkIdentity: string;
  readonly #agents = new Map<string, AgentPlace>();
  readonly #byHost = new Grouped<string, AgentPlace>();
  readonly #byNetwork = new Grouped<string, AgentPlace>();
  /** Connected here, and lost to the leader: others may declare their nodes, and no entry says whose they were. */
  readonly #lostElsewhere = new Set<string>();
  /** Nodes that no agent has declared, by their hosts. Null after a change: made again when somebody asks. */
  #undeclared: Map<string, NodeKey[]> | null = null;

  /** @param networkIdentity This coordinator's: loopback and unix addresses in the configuration are meant from there. */
  constructor(replica: { readonly state: PlanState }, networkIdentity: string) {
    this.#replica = replica;
    this.#networkIdentity = networkIdentity;
  }

  /** An agent has come, moved or lost its stream; null: it is forgotten. Returns those whose work may have changed. */
  place(id: string, place: AgentPlace | null): ReadonlySet<string> {
    const before = this.#agents.get(id) ?? null;
    const nodes = this.#nodesAt(
      [before, place].flatMap((each) => (each === null ? [] : this.#hostsOf(each))),
    );
    const chosen = (): readonly string[] => nodes.flatMap((record) => this.#beside(record) ?? []);
    const former = chosen();
    if (before !== null) {
      this.#agents.delete(id);
      this.#byNetwork.delete(before.networkIdentity, id);
      for (const host of shownHosts(before)) this.#byHost.delete(host, id);
    }
    if (place !== null) {
      this.#agents.set(id, place);
      this.#byNetwork.set(place.networkIdentity, id, place);
      for (const host of shownHosts(place)) this.#byHost.set(host, id, place);
    }
    this.#noteLoss(id);
    return new Set([id, ...former, ...chosen()]);
  }

  /** The state has changed by an entry; null: by a snapshot. Returns those whose work may have changed. */
  follow(applied: Pick<AppliedEntry, "command" | "events"> | null): readonly string[] | "all" {
    const { command, events = [] } = applied ?? {};
    if (command != null && !definitionOf(command).updates.observers) return [];
    if (command?.type === "beginFailover" && allows(this.#replica.state, "keptPrimaries")) return [];
    if (command?.type === "agentFound" || command?.type === "agentLost") {
      this.#noteLoss(command.type === "agentFound" ? command.agent.id : command.agentId);
      return [];
    }
    if (command?.type === "declareNodes")
      return [command.agentId, ...this.#lostElsewhere, ...this.#guardsOf(events)];
    if (command?.type === "endFailover") return this.#guardsOf(events);
    // Where a node's name leads tells who is beside it, and replicas are guarded from when they have joined.
    if (command?.type === "cut" && command.transitions.every(({ ip }) => ip === undefined))
      return this.#guardsOf(
        command.transitions.flatMap(({ node, role }) => (role === "replica" ? node : [])),
      );
    if (applied === null) for (const id of this.#agents.keys()) this.#noteLoss(id);
    this.#undeclared = null;
    return "all";
  }

  /** Connected or not; null: nobody. */
  beside(node: NodeRef): string | null {
    const record = this.#replica.state.nodes.get(nodeKey(node));
    return record === undefined ? null : this.#beside(record);
  }

  /** Whether an agent has to check a node. */
  isWorkOf(agentId: string, node: NodeRef): boolean {
    const { state } = this.#replica;
    const record = state.nodes.get(nodeKey(node));
    return record !== undefined && this.#beside(record) === agentId && scheduledNode(state, record) !== null;
  }

  workOf(agentId: string): ReadonlyMap<NodeKey, ScheduledNode> {
    const { state } = this.#replica;
    const agent = this.#agents.get(agentId);
    const hosts = agent === undefined ? [] : this.#hostsOf(agent);
    const work = new Map<NodeKey, ScheduledNode>();
    for (const record of [...declaredNodes(state, agentId), ...this.#nodesAt(hosts)]) {
      const scheduled = this.#beside(record) === agentId ? scheduledNode(state, record) : null;
      if (scheduled === null) continue;
      const guard = guardOf(state, record);
      work.set(nodeKey(record), guard === null ? scheduled : { ...scheduled, guard });
    }
    return work;
  }

  /** Nodes that have nobody beside them, though an agent says that it is there. */
  unshownOf(agentId: string): readonly NodeKey[] {
    const said = this.#nodesAt(hostsAmong(this.#agents.get(agentId)?.unshown ?? []));
    return said.filter((record) => this.#beside(record) === null).map(nodeKey);
  }

  /** The network in which a loopback or unix address means something. Null: nobody knows which; undefined: it is none such. */
  networkOf(node: NodeRef): string | null | undefined {
    const { state } = this.#replica;
    const record = state.nodes.get(nodeKey(node));
    if (record === undefined || hostOf(record) !== LOCAL) return undefined;
    const declarer = record.declaredBy === null ? undefined : this.#agents.get(record.declaredBy);
    // Of an agent that has not come since this coordinator's start, the state knows it.
    return declarer?.networkIdentity ?? homeOf(record, { state, networkIdentity: this.#networkIdentity });
  }

  agentsIn(network: string | null): readonly string[] {
    return network === null ? [] : [...this.#byNetwork.of(network).keys()];
  }

  #noteLoss(id: string): void {
    const isLost = this.#replica.state.agents.get(id)?.state === "lost";
    if (isLost && this.#agents.get(id)?.isConnected === true) this.#lostElsewhere.add(id);
    else this.#lostElsewhere.delete(id);
  }

  #beside(record: NodeRecord): string | null {
    let found = record.declaredBy;
    if (found === null) for (const host of hostsOfNode(record)) found ??= this.#agentAt(host);
    // The checks of a cluster tell of it, and may hold passwords.
    return found !== null && mayKnow(this.#agents.get(found) ?? {}, record.cluster) ? found : null;
  }

  #agentAt(host: string): string | null {
    if (host === LOCAL && commonNetwork(this.#replica.state, this.#networkIdentity) === null) return null;
    const there = host === LOCAL ? this.#byNetwork.of(this.#networkIdentity) : this.#byHost.of(host);
    let first: AgentPlace | null = null;
    for (const agent of there.values()) if (first === null || comesBefore(agent, first)) first = agent;
    return first?.id ?? null;
  }

  #hostsOf(agent: AgentPlace): readonly string[] {
    return [...shownHosts(agent), ...(agent.networkIdentity === this.#networkIdentity ? [LOCAL] : [])];
  }

  #nodesAt(hosts: readonly string[]): readonly NodeRecord[] {
    const { nodes } = this.#replica.state;
    const keys = hosts.flatMap((host) => (this.#undeclared ??= undeclaredByHost(nodes)).get(host) ?? []);
    return [...new Set(keys)].flatMap((key) => nodes.get(key) ?? []);
  }

  /** Who guards one Redis is told of all others of its cluster. */
  #guardsOf(changes: readonly { readonly cluster: string }[]): readonly string[] {
    const { state } = this.#replica;
    return [...new Set(changes.map(({ cluster }) => cluster))]
      .filter((cluster) => clusterConfig(state, cluster)?.failover === "auto")
      .flatMap((cluster) => clusterNodes(state, cluster).flatMap((record) => this.#beside(record) ?? []));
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

/** Where the primary is known and replaced unattended: with nobody to take over, there is nothing to guard against. */
function guardOf(state: PlanState, record: NodeRecord): FencingPolicy | null {
  const cluster = clusterConfig(state, record.cluster);
  // One that never joined has its own data, and perhaps its own clients: nothing is done to it.
  if (record.hasJoined !== true || cluster?.failover !== "auto") return null;
  if (!allows(state, "leases") || primaryRecord(state, cluster.name) === undefined) return null;
  const others = clusterNodes(state, cluster.name).filter((other) => other !== record);
  if (others.length === 0) return null;
  if (cluster.failsafe === false) return { others: [] };
  const hasNames = others.some((other) => placeOf(other) !== other.addr);
  return { others: others.map(placeOf), ...(hasNames ? { peers: others.map(({ addr }) => addr) } : {}) };
}

/** As Redis names its replicas. */
function placeOf({ addr, ip }: NodeRecord): string {
  const address = parseAddress(addr);
  return ip === undefined || address.kind === "unix" ? addr : formatAddress({ ...address, host: ip });
}

/**
 * Of the host on which a node's address means something; empty: it leads to the same place from everywhere; null: nobody
 * knows which.
 */
export function homeOf(
  record: NodeRecord,
  {
    state,
    networkIdentity,
  }: { readonly state: Pick<StateView, "members" | "agents">; readonly networkIdentity: string },
): string | null {
  if (hostOf(record) !== LOCAL) return "";
  const declarer = record.declaredBy === null ? undefined : state.agents.get(record.declaredBy);
  return declarer?.networkIdentity ?? commonNetwork(state, networkIdentity);
}

/** Where the configuration's loopback addresses are meant; null: the coordinators stand in several networks. */
function commonNetwork({ members }: Pick<StateView, "members">, own: string): string | null {
  for (const { removedAtMs, networkIdentity } of members.values())
    if (removedAtMs === null && networkIdentity !== own) return null;
  return own;
}

type AssignmentDiff = {
  readonly changed: readonly ScheduledNode[];
  readonly removed: readonly NodeRef[];
};

/** What an agent that holds `before` must be told to hold `after`. */
export function diffAssignments(
  before: ReadonlyMap<NodeKey, ScheduledNode>,
  after: ReadonlyMap<NodeKey, ScheduledNode>,
): AssignmentDiff {
  const changed = [...after].filter(([key, node]) => !isSame(before.get(key), node)).map(([, node]) => node);
  const removed = [...before].filter(([key]) => !after.has(key)).map(([, { node }]) => node);
  return { changed, removed };
}

function isSame(before: ScheduledNode | undefined, after: ScheduledNode): boolean {
  if (before === undefined || before.epoch !== after.epoch || before.clusterType !== after.clusterType)
    return false;
  if (!isDeepStrictEqual(before.guard, after.guard)) return false;
  return before.checks === after.checks || isDeepStrictEqual(before.checks, after.checks);
}

function comesBefore(one: AgentPlace, other: AgentPlace): boolean {
  return one.isConnected === other.isConnected ? one.id < other.id : one.isConnected;
}

/**
 * Null for a node whose cluster has left the configuration, or has no checks. Who declared one is told of it all the same:
 * by that it knows whether a server of its host is still a node, and may not be stopped yet.
 */
function scheduledNode(state: PlanState, record: NodeRecord): ScheduledNode | null {
  const cluster = clusterConfig(state, record.cluster);
  if (cluster === undefined || (cluster.checks.length === 0 && record.declaredBy === null)) return null;
  return {
    node: { cluster: record.cluster, addr: record.addr },
    epoch: record.epoch,
    clusterType: cluster.type,
    checks: cluster.checks,
  };
}

/** Reading an address takes longer than all the rest, and is asked for with every report. */
const hostsOfRecords = new WeakMap<NodeRecord, readonly [string, ...string[]]>();

/** The host of its address, then where that name leads; each in one spelling. */
function hostsOfNode(record: NodeRecord): readonly [string, ...string[]] {
  const known = hostsOfRecords.get(record);
  if (known !== undefined) return known;
  const address = parseAddress(record.addr);
  const hosts =
    address.kind === "unix" || isLoopbackHost(address.host)
      ? ([LOCAL] as const)
      : ([canonicalHost(address.host), ...hostsAmong([record.ip ?? ""])] as const);
  hostsOfRecords.set(record, hosts);
  return hosts;
}

function hostOf(record: NodeRecord): string {
  return hostsOfNode(record)[0];
}

function shownHosts({ addresses, host }: AgentPlace): readonly string[] {
  return hostsAmong([...addresses, host]);
}

/** An agent that claims a loopback address would draw in nodes that mean another machine. */
function hostsAmong(said: readonly string[]): readonly string[] {
  return said.filter((host) => host !== "" && !isLoopbackHost(host)).map(canonicalHost);
}
