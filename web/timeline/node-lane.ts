import { keyOf } from "../live/model.js";
import type { History, NodeJson } from "../live/model.js";
import { histories, nowMs } from "../live/store.js";
import { pathTo } from "../route.js";
import { currentState, decisionsOf, isFlapping, laneOf } from "./lane.js";
import type { Span } from "./lane.js";
import type { DecisionMark } from "./timeline.js";

function nodeHistory(node: Pick<NodeJson, "cluster" | "addr">): History | undefined {
  return histories.value.get(keyOf(node))?.value;
}

export function spansOf(node: NodeJson): readonly Span[] {
  const history = nodeHistory(node);
  const spans = history === undefined ? [] : laneOf(history, nowMs.value);
  // The history has no record of flap damping, so it is applied to the last span only.
  return spans.map((span, at) =>
    isFlapping(node) && at === spans.length - 1 ? { ...span, kind: currentState(node) } : span,
  );
}

export function decisionMarksOf(node: NodeJson): readonly DecisionMark[] {
  return decisionsOf(nodeHistory(node)).map(({ at, cutIndex }) => ({
    index: cutIndex,
    atMs: Date.parse(at),
    href: `${pathTo(node)}?cut=${cutIndex}`,
  }));
}
