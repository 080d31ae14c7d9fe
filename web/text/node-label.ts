import type { Tone } from "../components/badge.js";
import type { NodeJson } from "../live/model.js";
import { isFlapping } from "../timeline/lane.js";
import { clockTime, timeSpan } from "./time.js";

type LabelFields = Pick<
  NodeJson,
  "state" | "overlay" | "since" | "rotationRule" | "rotationSince" | "rotationUntil"
>;

/** The colour of a node state. */
export function stateTone(state: string): Tone {
  return state === "healthy" || state === "degraded" || state === "down" ? state : "unknown";
}

/** A node's label: its override, else "flapping" under flap damping, else its state. */
export function nodeLabel(node: LabelFields): string {
  return node.overlay !== "" ? node.overlay : isFlapping(node) ? "flapping" : node.state;
}

/** How long the node has had its current label. */
export function labelAge(node: LabelFields, nowMs: number): string {
  const atIso = node.overlay !== "" || isFlapping(node) ? node.rotationSince : node.since;
  return atIso === null ? "" : timeSpan(nowMs - Date.parse(atIso));
}

/** The short note beside a node's timeline lane. */
export function laneNote(node: LabelFields, nowMs: number): string {
  if (isFlapping(node) && node.rotationUntil !== null)
    return `flapping, out until ${clockTime(node.rotationUntil, nowMs)}`;
  const label = nodeLabel(node);
  const age = labelAge(node, nowMs);
  return age === "" ? label : `${label} for ${age}`;
}
