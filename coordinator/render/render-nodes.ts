import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { messageOf } from "../../common/errors.js";
import { parseAddress } from "../../common/model/address.js";
import type { Address } from "../../common/model/address.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey } from "../../common/model/node.js";
import type { ClusterSlice, NodeSlice } from "./balancer-view.js";

/** Collects the by-products of rendering nodes. */
export type RenderNotes = {
  /** `cluster/addr` of every node that new traffic may go to. */
  readonly routable: Set<string>;
  readonly warnings: string[];
};

export type PartOptions<Part> = {
  readonly balancer: BalancerConfig;
  /** A cache key for all other inputs of `make`. */
  readonly variant: string;
  /** Renders one node. To omit the node, it either calls `warn` and returns null, or throws. */
  readonly make: (node: NodeSlice, address: Address, warn: (problem: string) => void) => Part | null;
};

type CachedPart = {
  readonly variant: string;
  readonly key: NodeKey;
  readonly part: unknown;
  readonly warnings: readonly string[];
};

/**
 * Keyed by identity: a node's slice stays the same object while the node is unchanged. It keeps two variants, for an
 * HAProxy backend and its checked copy.
 */
const caches = new WeakMap<BalancerConfig, WeakMap<NodeSlice, readonly CachedPart[]>>();

/** Renders one part (a server line or endpoint) per node. Cached, because a decision changes few of many nodes. */
export function renderNodes<Part>(
  cluster: ClusterSlice,
  options: PartOptions<Part>,
  notes: RenderNotes,
): Part[] {
  const { balancer, variant } = options;
  let cache = caches.get(balancer);
  if (cache === undefined) caches.set(balancer, (cache = new WeakMap()));
  const parts: Part[] = [];
  for (const node of cluster.nodes) {
    const cached = cache.get(node) ?? [];
    let entry = cached.find((each) => each.variant === variant);
    if (entry === undefined) {
      entry = makePart(cluster.name, node, options);
      cache.set(node, [entry, ...cached.slice(0, 1)]);
    }
    for (const warning of entry.warnings) notes.warnings.push(warning);
    if (entry.part === null) continue;
    parts.push(entry.part as Part);
    if (node.place === "in") notes.routable.add(entry.key);
  }
  return parts;
}

function makePart<Part>(cluster: string, node: NodeSlice, { variant, make }: PartOptions<Part>): CachedPart {
  const { addr } = node;
  const warnings: string[] = [];
  const warn = (problem: string): void => {
    warnings.push(`node "${addr}" of cluster "${cluster}": ${problem}`);
  };
  const key = nodeKey({ cluster, addr });
  try {
    return { variant, key, part: make(node, parseAddress(addr), warn), warnings };
  } catch (thrown) {
    warn(`${messageOf(thrown)}; the node is omitted`);
    return { variant, key, part: null, warnings };
  }
}
