/** What a configuration does to the running installation, which a comparison of two files cannot show. */
import type { ConfigChange } from "../../../../common/config/diff.js";
import { formatPath } from "../../../../common/config/problems/problem.js";
import { groupBy } from "../../../../common/group-by.js";
import { nodeKey } from "../../../../common/model/node.js";
import type { NodeRef } from "../../../../common/model/node.js";
import { commaList } from "../../../../common/text/name-list.js";
import { counted } from "../../../../common/text/plural.js";
import type { NodeRecord, StateView } from "../../../state/model.js";
import { clusterNodes, isActive } from "../../../state/state.js";
import type { ConfigPreview } from "../../context.js";

const NODES_SHOWN = 8;

/** One sentence per effect, without a final period. */
export function configEffectsOf(preview: ConfigPreview, ofModules: readonly string[]): string[] {
  return [
    ...removalEffects(preview),
    ...overlapEffects(preview),
    ...perCluster(
      preview.admitted,
      "added by agents",
      (node) => `is added: agent ${node.agentId} declares it`,
    ),
    ...ofModules,
    ...balancerEffects(preview),
  ];
}

/** An added or removed cluster with its live nodes, however they were added. Empty for any other change. */
export function clusterSummary(
  { kind, path }: ConfigChange,
  { before, after, admitted }: ConfigPreview,
): string {
  if (kind === "change" || !path.startsWith("clusters.")) return "";
  const state = kind === "add" ? after : before;
  const name = Object.keys(state.config.value.clusters).find(
    (each) => formatPath(["clusters", each]) === path,
  );
  if (name === undefined) return "";
  const nodes = [...clusterNodes(state, name), ...admitted.filter(({ cluster }) => cluster === name)];
  const addrs = nodes.map(({ addr }) => addr);
  return `cluster ${name} with ${addrs.length === 0 ? "no nodes" : `${counted(addrs.length, "node")}: ${commaList(addrs, NODES_SHOWN)}`}`;
}

function removalEffects({ before, after, evicted }: ConfigPreview): string[] {
  const removed = [...before.nodes.values()].filter((node) => !after.nodes.has(nodeKey(node)));
  // If the list is shortened, it must still show the nodes that matter most.
  const rank = (node: NodeRecord): number => (node.role === "primary" ? 2 : Number(isActive(node)));
  const sorted = [...removed, ...evicted].sort((left, right) => rank(right) - rank(left));
  return perCluster(sorted, "removed", (node) => `is removed: ${describeLiveNode(node)}`);
}

/** Entries of the configuration whose nodes were added or removed in another way. */
function overlapEffects({ before, after }: ConfigPreview): string[] {
  const [former, next] = [configuredNodes(before), configuredNodes(after)];
  const taken = [...next].flatMap(([key]) => (former.has(key) ? [] : (before.nodes.get(key) ?? [])));
  const absent = [...former].filter(([key]) => !before.nodes.has(key));
  const kept = [...former.keys()].flatMap((key) => (next.has(key) ? [] : (after.nodes.get(key) ?? [])));
  const revived = absent.flatMap(([key, node]) => (after.nodes.has(key) ? node : []));
  const gone = absent.flatMap(([key, node]) => (next.has(key) ? [] : node));
  return [
    ...perCluster(taken, "already present", (node) => `is already present: ${describeLiveNode(node)}`),
    ...perCluster(
      kept,
      "kept",
      (node) =>
        `is kept${node.leavesAtMs === undefined ? "" : " briefly, until new nodes can serve"}: ${describeLiveNode(node)}`,
    ),
    ...perCluster(revived, "added again", () => "is added again: it was removed through the API"),
    ...perCluster(gone, "already removed", () => "is already removed"),
  ];
}

function configuredNodes({ config }: StateView): ReadonlyMap<string, NodeRef> {
  const nodes = Object.values(config.value.clusters).flatMap(({ name, nodes: listed }) =>
    listed.map(({ addr }) => ({ cluster: name, addr })),
  );
  return new Map(nodes.map((node) => [nodeKey(node), node]));
}

function balancerEffects({ after, balancers }: ConfigPreview): string[] {
  return balancers
    .filter(({ name, proxies }) => proxies.length > 0 && !Object.hasOwn(after.config.value.balancers, name))
    .map(({ name, proxies }) => {
      const targets = commaList(
        proxies.map(({ target }) => target),
        NODES_SHOWN,
      );
      const connections = proxies.reduce((sum, { health }) => sum + (health?.connections ?? 0), 0);
      const usage = connections === 0 ? "" : `, with ${counted(connections, "open connection")}`;
      return `load balancer ${name} stops updating its ${proxies.length === 1 ? "proxy" : `${proxies.length} proxies`}: ${targets}${usage}`;
    });
}

/** `primary, healthy, in rotation, added through the API` */
function describeLiveNode(node: NodeRecord): string {
  const { role, state, source, declaredBy, attributes } = node;
  const container = attributes["container"]?.toString();
  return [
    ...(role === null ? [] : [role]),
    state,
    isActive(node) ? "in rotation" : "out of rotation",
    ...(source === "api" ? ["added through the API"] : []),
    ...(source === "agent"
      ? [`declared by agent ${declaredBy}${container === undefined ? "" : ` (container ${container})`}`]
      : []),
  ].join(", ");
}

/** One line for each of a cluster's first nodes, and one for the rest. */
function perCluster<Node extends NodeRef>(
  nodes: readonly Node[],
  outcome: string,
  describe: (node: Node) => string,
): string[] {
  return [...groupBy(nodes, ({ cluster }) => cluster)].flatMap(([cluster, all]) => {
    const lines = all.slice(0, NODES_SHOWN).map((node) => `node ${nodeKey(node)} ${describe(node)}`);
    const rest = all.length - lines.length;
    return rest === 0
      ? lines
      : [
          ...lines,
          `${counted(rest, "more node")} of cluster ${cluster} ${rest === 1 ? "is" : "are"} ${outcome}`,
        ];
  });
}
