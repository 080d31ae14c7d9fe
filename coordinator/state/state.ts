import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { NodeState, NodeKey, NodeRef } from "../../common/model/node.js";
import { nodeKey } from "../../common/model/node.js";
import { countNodes } from "../../common/display/node-counts.js";
import type { NodeCounts } from "../../common/display/node-counts.js";
import { compareText } from "../../common/text/compare-text.js";
import { commaList } from "../../common/text/name-list.js";
import type { NodeRecord, StateView } from "./model.js";
import { NodeRecords } from "./nodes/node-records.js";
import { RunRecords } from "./triggers/run-records.js";
import { FailoverRecords } from "./failover/failover-records.js";

/** The writable form of `StateView`, for applying commands. Records are replaced, never changed. */
export type State = {
  -readonly [Key in keyof StateView]: Key extends "runs" ? RunRecords : Writable<StateView[Key]>;
};

type Writable<Field> =
  Field extends ReadonlyMap<infer Key, infer Value>
    ? Map<Key, Value>
    : Field extends readonly (infer Item)[]
      ? Item[]
      : Field;

export function emptyState(): State {
  return {
    clusterId: "",
    index: 0,
    term: 0,
    atMs: 0,
    config: { revision: 0, source: "none", fileHash: "", yaml: "", value: { clusters: {}, balancers: {} } },
    formerConfigs: [],
    nodes: new NodeRecords(),
    agents: new Map(),
    panics: new Map(),
    events: [],
    eventsLostTo: 0,
    cuts: [],
    runs: new RunRecords(),
    deliveries: new Map(),
    rollouts: new Map(),
    failovers: new FailoverRecords(),
    predictions: [],
    incidents: new Map(),
    sentAlerts: new Map(),
    restarts: new Map(),
    poolServers: new Map(),
    members: new Map(),
    joinSecret: "",
    joinTokens: new Map(),
    joinedAgents: new Map(),
    accessTokens: new Map(),
    revokedSessions: new Map(),
    audit: [],
    refusals: [],
    requests: new Map(),
    featureLevel: { level: 0, version: "" },
    leader: null,
    conditions: new Map(),
    nodeAvailability: new Map(),
    clusterAvailability: new Map(),
    dataGaps: [],
  };
}

export function clusterConfig(state: Pick<StateView, "config">, name: string): ClusterConfig | undefined {
  const { clusters } = state.config.value;
  return Object.hasOwn(clusters, name) ? clusters[name] : undefined;
}

export function clusterNodes({ nodes }: Pick<StateView, "nodes">, cluster: string): readonly NodeRecord[] {
  if (nodes instanceof NodeRecords) return nodes.ofCluster(cluster);
  return [...nodes.values()].filter((node) => node.cluster === cluster);
}

/** The nodes that an agent has registered. The order may differ between coordinators. */
export function declaredNodes({ nodes }: Pick<StateView, "nodes">, agentId: string): readonly NodeRecord[] {
  if (nodes instanceof NodeRecords) return nodes.declaredBy(agentId);
  return [...nodes.values()].filter((node) => node.declaredBy === agentId);
}

/** The ID of the agent that fences a Redis server, according to its last report. An exited agent does not count. */
export function fencingAgentOf(state: Pick<StateView, "agents">, node: NodeRef): string | undefined {
  const key = nodeKey(node);
  return [...state.agents.values()].find(({ guards }) => guards?.includes(key) === true)?.id;
}

/** Like `fencingAgentOf`, but an agent that has exited counts too, until its record is removed. */
export function knownAgentOf(state: Pick<StateView, "agents">, node: NodeRef): string | undefined {
  const key = nodeKey(node);
  return (
    fencingAgentOf(state, node) ??
    [...state.agents.values()].find(({ formerGuards }) => formerGuards?.includes(key) === true)?.id
  );
}

/** The primaries on drained hosts that still wait for a switchover. */
export function pendingSwitchovers({ agents }: Pick<StateView, "agents">): readonly NodeKey[] {
  return [...agents.values()].flatMap(({ drain }) => Object.keys(drain?.waiting ?? {}));
}

/** The node's last known state: `unknown` falls back to the state before it. */
export function heldStateOf(node: Pick<NodeRecord, "state" | "heldState">): NodeState {
  return node.state === "unknown" ? node.heldState : node.state;
}

/** The nodes that report the primary role and are not down. An override does not stop a node from being a primary. */
export function primaryClaimants(state: Pick<StateView, "nodes">, cluster: string): readonly NodeRecord[] {
  return clusterNodes(state, cluster).filter(
    (node) => node.role === "primary" && heldStateOf(node) !== "down",
  );
}

/** Whether the node has had a decision, has an override, is stopped, or is healthy without checks. */
export function isAssessed(node: Pick<NodeRecord, "cutIndex" | "overlay" | "state" | "isStopped">): boolean {
  return node.cutIndex > 0 || node.overlay !== null || node.state !== "unknown" || node.isStopped === true;
}

/** Whether the node's facts are current. Those of any other node are from before it failed or its observers left. */
export function isReporting({ state }: NodeRecord): boolean {
  return state === "healthy" || state === "degraded";
}

/** Whether the node is in rotation. */
export function isActive({ rotation }: Pick<NodeRecord, "rotation">): boolean {
  return rotation.place === "in";
}

export function nodeCounts(nodes: readonly NodeRecord[]): NodeCounts {
  return countNodes(
    nodes.map(({ state, overlay, rotation: { rule } }) => ({ state, rule, isSetAside: overlay !== null })),
  );
}

/** The addresses of a cluster's nodes, sorted. */
export function allAddrs(state: Pick<StateView, "nodes">, cluster: string): readonly string[] {
  if (state.nodes instanceof NodeRecords) return state.nodes.addrsOf(cluster);
  return clusterNodes(state, cluster)
    .map(({ addr }) => addr)
    .sort();
}

/** The addresses in rotation, sorted. */
export function activeAddrs(state: Pick<StateView, "nodes">, cluster: string): readonly string[] {
  const inactive = new Set<string>();
  for (const node of clusterNodes(state, cluster)) if (!isActive(node)) inactive.add(node.addr);
  return allAddrs(state, cluster).filter((addr) => !inactive.has(addr));
}

/** The shortfall from `min_spare_nodes`. Unchecked spares count as available, to avoid a false alarm at startup. */
export function sparesMissing(state: Pick<StateView, "nodes" | "config">, cluster: string): number {
  const wanted = clusterConfig(state, cluster)?.minSpareNodes ?? 0;
  if (wanted === 0) return 0;
  const inReserve = clusterNodes(state, cluster).filter(
    (node) =>
      node.overlay?.kind === "spare" && heldStateOf(node) !== "down" && heldStateOf(node) !== "degraded",
  );
  return Math.max(0, wanted - inReserve.length);
}

/** `"a", "b" and 3 more`, for messages. */
export function quoteList(names: readonly string[], limit = 8): string {
  const quoted = names.map((name) => `"${name}"`);
  return names.length === 0 ? "none" : commaList(quoted, limit);
}

/** JSON with sorted keys, so that equal values produce equal strings. */
export function stableJson(value: unknown): string {
  return JSON.stringify(value, (_key, each: unknown) =>
    typeof each === "object" && each !== null && !Array.isArray(each)
      ? Object.fromEntries(Object.entries(each).sort(([a], [b]) => compareText(a, b)))
      : each,
  );
}
