import type { NodeChange, History, NodeJson } from "../live/model.js";

/** Display states, best first; also CSS class names. A node is "overridden" while an operator has set it aside. */
export const DISPLAY_STATES = ["healthy", "overridden", "unknown", "degraded", "down"] as const;
export type DisplayState = (typeof DISPLAY_STATES)[number];

export type Span = { readonly fromMs: number; readonly toMs: number; readonly kind: DisplayState };

export function displayStateOf({ state, overlay }: Pick<NodeChange, "state" | "overlay">): DisplayState {
  if (overlay !== "" && overlay !== "spare") return "overridden";
  switch (state) {
    case "healthy":
      return "healthy";
    case "degraded":
    case "down":
      return state;
    default:
      return "unknown";
  }
}

/** Whether flap damping keeps a healthy node out of rotation. */
export function isFlapping({
  state,
  overlay,
  rotationRule,
}: Pick<NodeJson, "state" | "overlay" | "rotationRule">): boolean {
  return overlay === "" && state === "healthy" && rotationRule === "damping";
}

/** A node's current display state. A node under flap damping is shown as degraded. */
export function currentState(node: Pick<NodeJson, "state" | "overlay" | "rotationRule">): DisplayState {
  return isFlapping(node) ? "degraded" : displayStateOf(node);
}

/** Converts a node's history to spans, merging neighbours with the same display state. */
export function laneOf({ changes }: Pick<History, "changes">, nowMs: number): readonly Span[] {
  const spans: Span[] = [];
  changes.forEach((change, at) => {
    const next = changes[at + 1];
    // Skip the time before the first verdict.
    if (spans.length === 0 && next !== undefined && displayStateOf(change) === "unknown") return;
    const span = {
      fromMs: Date.parse(change.at),
      toMs: next === undefined ? nowMs : Date.parse(next.at),
      kind: displayStateOf(change),
    };
    const last = spans.at(-1);
    if (last?.kind === span.kind) spans[spans.length - 1] = { ...last, toMs: span.toMs };
    else spans.push(span);
  });
  return spans;
}

/** The changes that were decisions, without overrides and without the history's first entry. */
export function decisionsOf(history: Pick<History, "changes"> | undefined): readonly NodeChange[] {
  const { changes = [] } = history ?? {};
  return changes.filter(({ cutIndex }, at) => {
    const before = changes[at - 1];
    return before !== undefined && cutIndex > 0 && cutIndex !== before.cutIndex;
  });
}

/** Merges several lanes into one. `combine` maps the number of nodes in each state to the merged state. */
export function mergeLanes(
  lanes: readonly (readonly Span[])[],
  combine: (counts: Readonly<Record<DisplayState, number>>) => DisplayState,
): readonly Span[] {
  const steps = lanes
    .flat()
    .flatMap(({ fromMs, toMs, kind }) => [
      { atMs: fromMs, kind, by: 1 },
      { atMs: toMs, kind, by: -1 },
    ])
    .sort((left, right) => left.atMs - right.atMs);
  const counts: Record<DisplayState, number> = {
    healthy: 0,
    overridden: 0,
    unknown: 0,
    degraded: 0,
    down: 0,
  };
  const spans: Span[] = [];
  steps.forEach(({ atMs, kind, by }, at) => {
    counts[kind] += by;
    const toMs = steps[at + 1]?.atMs;
    if (toMs === undefined || toMs === atMs) return;
    const span = { fromMs: atMs, toMs, kind: combine(counts) };
    const last = spans.at(-1);
    if (last?.kind === span.kind && last.toMs === span.fromMs) spans[spans.length - 1] = { ...last, toMs };
    else spans.push(span);
  });
  return spans;
}

/** A cluster is down if no node is up and some are down, and degraded if any node is degraded or down. */
export function clusterStateOf(counts: Readonly<Record<DisplayState, number>>): DisplayState {
  const { healthy, overridden, unknown, degraded, down } = counts;
  if (healthy + degraded === 0 && down > 0) return "down";
  if (degraded + down > 0) return "degraded";
  return healthy > 0 || overridden + unknown === 0 ? "healthy" : overridden > 0 ? "overridden" : "unknown";
}

/** The worst state of any node. Used for the lane that summarizes the remaining nodes. */
export function worstStateOf(counts: Readonly<Record<DisplayState, number>>): DisplayState {
  return DISPLAY_STATES.findLast((kind) => counts[kind] > 0) ?? "healthy";
}
