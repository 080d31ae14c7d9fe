/** The one way to count a cluster's nodes, shared by the status headline, incidents and the web UI. */
import { counted } from "../text/plural.js";

export type NodeCounts = {
  /** The number of nodes, without those that are set aside. */
  readonly nodes: number;
  /** How many of `nodes` are healthy. They need not be in rotation. */
  readonly healthy: number;
  /** Spares, and nodes that an operator has disabled, drained or put into maintenance. */
  readonly setAside: number;
  /** How many of `healthy` are out of rotation because their requests fail. */
  readonly ejected?: number;
};

type CountedNode = { readonly state: string; readonly isSetAside: boolean; readonly rule: string };

export function countNodes(all: readonly CountedNode[]): NodeCounts {
  const nodes = all.filter(({ isSetAside }) => !isSetAside);
  return {
    nodes: nodes.length,
    healthy: nodes.filter(({ state }) => state === "healthy").length,
    setAside: all.length - nodes.length,
    ejected: nodes.filter(({ state, rule }) => state === "healthy" && rule === "requests").length,
  };
}

/** `2 of 3 nodes are healthy`, or with a cluster `All 3 nodes of web are healthy, 1 more is set aside`. */
export function describeCounts(counts: NodeCounts, cluster = ""): string {
  const { nodes, healthy, setAside, ejected = 0 } = counts;
  const text = describeStates(counts, cluster);
  if (ejected === 0) return text;
  const subject = healthy === nodes + setAside ? `${ejected}` : counted(ejected, "healthy node");
  return `${text}, but ${subject} ${ejected === 1 ? "is" : "are"} ejected for failing requests`;
}

function describeStates({ nodes, healthy, setAside }: NodeCounts, cluster: string): string {
  const of = cluster === "" ? "" : ` of ${cluster}`;
  if (nodes === 0) return setAside === 0 ? `There are no nodes${of}` : `All nodes${of} are set aside`;
  const aside = setAside === 0 ? "" : `, ${setAside} more ${setAside === 1 ? "is" : "are"} set aside`;
  if (nodes === 1) {
    const subject = setAside === 0 ? "The only node" : "1 node";
    return `${subject}${of} is ${healthy === 1 ? "healthy" : "not healthy"}${aside}`;
  }
  const count = healthy === nodes ? `All ${nodes}` : `${healthy} of ${nodes}`;
  return `${count} nodes${of} ${healthy === 1 ? "is" : "are"} healthy${aside}`;
}

/** Like `countNodes`, for nodes as the API lists them. */
export function countListedNodes(
  all: readonly Record<"state" | "overlay" | "rotationRule", string>[],
): NodeCounts {
  return countNodes(
    all.map(({ state, overlay, rotationRule: rule }) => ({ state, rule, isSetAside: overlay !== "" })),
  );
}
