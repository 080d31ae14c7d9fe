import type { BalancerConfig } from "../../common/config/model.js";
import { messageOf } from "../../common/errors.js";
import { parseAddress } from "../../common/model/address.js";
import type { Address } from "../../common/model/address.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey } from "../../common/model/node.js";
import type { ClusterSlice, NodeSlice } from "./balancer-view.js";

/** What renderers learn of nodes on their way. */
export type Found = {
  /** `cluster/addr` of every node that new traffic may go to. */
  readonly routable: Set<string>;
  readonly warnings: string[];
};

export type PartOptions<Part> = {
  readonly balancer: BalancerConfig;
  /** All else that `make` goes by. */
  readonly variant: string;
  /** Null: the node is left out, which `warn` should tell. What it throws leaves the node out, too. */
  readonly make: (node: NodeSlice, address: Address, warn: (problem: string) => void) => Part | null;
};

type Made = {
  readonly variant: string;
  readonly key: NodeKey;
  readonly part: unknown;
  readonly warnings: readonly string[];
};

/** A slice is the same object as long as nothing of it has changed. */
const known = new WeakMap<BalancerConfig, WeakMap<NodeSlice, Made>>();

/**
 * One part of a balancer's configuration, a line or an endpoint, for each node of a cluster. A cut changes a few nodes of
 * ten thousand: what was made of the others is used again.
 */
export function partsOf<Part>(cluster: ClusterSlice, options: PartOptions<Part>, found: Found): Part[] {
  const { balancer, variant } = options;
  let made = known.get(balancer);
  if (made === undefined) known.set(balancer, (made = new WeakMap()));
  const parts: Part[] = [];
  for (const node of cluster.nodes) {
    let one = made.get(node);
    if (one?.variant !== variant) made.set(node, (one = makePart(cluster.name, node, options)));
    for (const warning of one.warnings) found.warnings.push(warning);
    if (one.part === null) continue;
    parts.push(one.part as Part);
    if (node.place === "in") found.routable.add(one.key);
  }
  return parts;
}

function makePart<Part>(cluster: string, node: NodeSlice, { variant, make }: PartOptions<Part>): Made {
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
