/** The catalog lists every node with its tags and attributes. `Services` lists only the nodes that may get traffic. */
import { isSameAttributes } from "../node.js";
import type { NodeRole } from "../node.js";
import { isSameTags } from "../tags.js";

export type CatalogNode = {
  readonly addr: string;
  /** May be 0. Such a node is not in rotation. */
  readonly weight: number;
  /** Used only when no other node is available. */
  readonly isBackup: boolean;
  /** Queries by cluster return the node, and load balancers use it. In panic mode that includes unhealthy nodes. */
  readonly isInRotation: boolean;
  /** An operator has disabled or drained the node, or set it to maintenance. */
  readonly isInMaintenance: boolean;
  /** `primary` only for the one node that gets writes. A former primary and a rival claimant have no role. */
  readonly role: NodeRole | null;
  /** The node's own tags. `effectiveTags` adds the cluster's tags and the role. */
  readonly tags: readonly string[];
  /** See `publicAttributes`. */
  readonly attributes: Readonly<Record<string, string>>;
  /** For a loopback or Unix address, the `networkIdentity` of the host on which it is valid. Otherwise empty. */
  readonly networkIdentity: string;
};

export type CatalogCluster = {
  readonly tags: readonly string[];
  /** By address, in no particular order. A node that awaits its first verdict is listed, but not in rotation. */
  readonly nodes: ReadonlyMap<string, CatalogNode>;
};

/** All clusters by name, including empty ones. Unchanged clusters and nodes keep their object identity. */
export type Catalog = ReadonlyMap<string, CatalogCluster>;

/** Returns the content of `after`, made of the objects of `before` wherever they are equal. */
export function reuseUnchanged(before: Catalog | null, after: Catalog): Catalog {
  if (before === null) return after;
  return reuseEntries(before, after, (old, cluster) => {
    const nodes = reuseEntries(old.nodes, cluster.nodes, (known, node) =>
      isSameCatalogNode(known, node) ? known : node,
    );
    return nodes === old.nodes && isSameTags(old.tags, cluster.tags) ? old : { tags: cluster.tags, nodes };
  });
}

function reuseEntries<Value>(
  before: ReadonlyMap<string, Value>,
  after: ReadonlyMap<string, Value>,
  reuse: (old: Value, value: Value) => Value,
): ReadonlyMap<string, Value> {
  const entries = new Map<string, Value>();
  let isSame = before.size === after.size;
  for (const [key, value] of after) {
    const old = before.get(key);
    const kept = old === undefined || old === value ? value : reuse(old, value);
    entries.set(key, kept);
    isSame &&= kept === old;
  }
  return isSame ? before : entries;
}

/** Not `isDeepStrictEqual`, because an agent compares every node for each update. */
export function isSameCatalogNode(left: CatalogNode | undefined, right: CatalogNode): boolean {
  if (left === undefined || left === right) return left === right;
  return (
    left.addr === right.addr &&
    left.weight === right.weight &&
    left.isBackup === right.isBackup &&
    left.isInRotation === right.isInRotation &&
    left.isInMaintenance === right.isInMaintenance &&
    left.role === right.role &&
    left.networkIdentity === right.networkIdentity &&
    isSameTags(left.tags, right.tags) &&
    isSameAttributes(left.attributes, right.attributes)
  );
}
