/** The order, the filters and the texts of the node table. Pure. */
import type { ReplicaReads } from "../../../../common/display/role-text.js";
import type { Tone } from "../../components/badge.js";
import type { NodeJson } from "../../live/model.js";
import { isFlapping, isOutlier, nodeLabel, nodeTone } from "../../text/node-label.js";

const WORST_FIRST: readonly Tone[] = ["down", "degraded", "unknown", "maintenance", "healthy"];

/** Lowest for the worst state. */
export function severityRank(node: NodeJson): number {
  return WORST_FIRST.indexOf(nodeTone(node));
}

export function isUnhealthy(node: NodeJson): boolean {
  return node.state !== "healthy" || isFlapping(node) || isOutlier(node);
}

type StateFilter = {
  readonly value: string;
  readonly label: string;
  readonly matches: (node: NodeJson) => boolean;
};

export const STATE_FILTERS: readonly StateFilter[] = [
  { value: "", label: "All states", matches: () => true },
  {
    value: "unhealthy",
    label: "Only unhealthy",
    matches: isUnhealthy,
  },
  { value: "down", label: "Down", matches: ({ state }) => state === "down" },
  { value: "degraded", label: "Degraded", matches: ({ state }) => state === "degraded" },
  { value: "unknown", label: "Unknown", matches: ({ state }) => state === "unknown" },
  { value: "flapping", label: "Flapping", matches: isFlapping },
  { value: "override", label: "With an override", matches: ({ overlay }) => overlay !== "" },
  { value: "healthy", label: "Healthy", matches: ({ state }) => state === "healthy" },
];

/** The nodes that match both filters, worst first. Nodes in the same state keep their order. */
export function filterNodes(nodes: readonly NodeJson[], text: string, state: string): readonly NodeJson[] {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  const matchesState = STATE_FILTERS.find(({ value }) => value === state)?.matches ?? (() => false);
  const matchesText = (node: NodeJson): boolean => {
    const { addr, agent, role, cause, overlayReason } = node;
    const searched = [addr, agent, role, cause, overlayReason, nodeLabel(node)].join(" ").toLowerCase();
    return words.every((word) => searched.includes(word));
  };
  return nodes
    .filter((node) => matchesState(node) && (words.length === 0 || matchesText(node)))
    .sort((left, right) => severityRank(left) - severityRank(right));
}

const READS_LABELS: Readonly<Record<string, string>> = {
  routed: "reads",
  offered: "on request",
  none: "none",
} satisfies Record<ReplicaReads, string>;

/** The traffic that a node gets. `primary` is the address of the cluster's primary, or empty. */
export function trafficOf({ addr, active, rotation, routedRole, reads }: NodeJson, primary: string): string {
  if (!active && routedRole === "") return rotation === "draining" ? "draining" : "none";
  if (addr === primary) return "writes";
  return READS_LABELS[reads] ?? "in rotation";
}
