/** Sends the catalog to agents as protobuf deltas. */
import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { memoizeByObject } from "../../../common/memoize.js";
import { isSameCatalogNode } from "../../../common/model/discovery/catalog.js";
import type { Catalog, CatalogCluster, CatalogNode } from "../../../common/model/discovery/catalog.js";
import type { FencingToken } from "../../../common/model/delivery.js";
import { isSameTags } from "../../../common/model/tags.js";
import { compareText } from "../../../common/text/compare-text.js";
import { hashOf } from "./services.js";
import { fromName, fromUint64, toUint64 } from "../../../common/wire/values.js";

type Message = Init<typeof pb.CatalogSchema>;
type Change = {
  cluster: string;
  tags: string[];
  nodes: Init<typeof pb.CatalogNodeSchema>[];
  removed: string[];
};

/** An update is split at about this size. Far below the message size limit, so that a lease never waits for long. */
const MESSAGE_CHARS = 256 * 1024;

/** Encodes the delta from `before` to `after`, or everything if `before` is null. No messages if they are equal. */
export function encodeCatalog(
  position: FencingToken,
  before: Catalog | null,
  after: Catalog,
): readonly Message[] {
  const parts: Change[][] = [[]];
  let chars = 0;
  const startChange = (cluster: string, tags: readonly string[], removed: string[]): Change => {
    if (chars > MESSAGE_CHARS) {
      parts.push([]);
      chars = 0;
    }
    const change = { cluster, tags: [...tags], nodes: [], removed };
    parts.at(-1)?.push(change);
    chars += JSON.stringify(change).length;
    return change;
  };
  for (const [name, cluster] of after) {
    const old = before?.get(name);
    if (old === cluster) continue;
    const updated = [...cluster.nodes.values()].filter(
      (node) => !isSameCatalogNode(old?.nodes.get(node.addr), node),
    );
    const gone = [...(old?.nodes.keys() ?? [])].filter((addr) => !cluster.nodes.has(addr));
    if (old !== undefined && updated.length + gone.length === 0 && isSameTags(old.tags, cluster.tags))
      continue;
    let change = startChange(name, cluster.tags, gone);
    for (const node of updated) {
      if (chars > MESSAGE_CHARS) change = startChange(name, cluster.tags, []);
      change.nodes.push({ ...node, role: node.role ?? "", tags: [...node.tags] });
      chars += JSON.stringify(node).length;
    }
  }
  const removed = [...(before?.keys() ?? [])].filter((name) => !after.has(name));
  if (before !== null && removed.length === 0 && parts[0]?.length === 0) return [];
  return parts.map((changed, at) => ({
    ...emptyCatalogUpdate(position),
    ...(at === 0 ? { isFull: before === null, removed } : {}),
    changed,
    hasMore: at < parts.length - 1,
  }));
}

export function emptyCatalogUpdate({ term, index }: FencingToken): { term: bigint; index: bigint } {
  return { term: toUint64(term), index: toUint64(index) };
}

/**
 * Applies a message to `before`. The result is incomplete if the message has `hasMore`.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
export function decodeCatalog(
  before: Catalog | null,
  wire: pb.Catalog,
): { readonly position: FencingToken; readonly catalog: Catalog } {
  const catalog = new Map(wire.isFull ? null : before);
  for (const name of wire.removed) catalog.delete(name);
  for (const change of wire.changed) {
    const name = fromName(change.cluster, "a cluster of the catalog");
    const nodes = new Map(catalog.get(name)?.nodes);
    for (const addr of change.removed) nodes.delete(addr);
    for (const node of change.nodes)
      nodes.set(fromName(node.addr, "an address in the catalog"), fromNode(node));
    catalog.set(name, { tags: change.tags, nodes });
  }
  const position = { term: fromUint64(wire.term, "the term"), index: fromUint64(wire.index, "the index") };
  return { position, catalog };
}

function fromNode(wire: pb.CatalogNode): CatalogNode {
  const { $typeName: _name, $unknown: _unknown, role, ...fields } = wire;
  return { ...fields, role: role === "primary" || role === "replica" ? role : null };
}

/** A hash that does not depend on the order of clusters, nodes and attributes. */
export const catalogDigest = memoizeByObject((catalog: Catalog): string => {
  const lines = [...catalog].map(([name, cluster]) => `${JSON.stringify(name)} ${digestOfCluster(cluster)}`);
  return hashOf(lines.sort().join("\n"));
});

const digestOfCluster = memoizeByObject((cluster: CatalogCluster): string => {
  const sorted = (fields: object): unknown => Object.entries(fields).sort(([a], [b]) => compareText(a, b));
  const lines = [...cluster.nodes.values()].map((node) =>
    JSON.stringify(sorted({ ...node, attributes: sorted(node.attributes) })),
  );
  return hashOf([JSON.stringify(cluster.tags), ...lines.sort()].join("\n"));
});
