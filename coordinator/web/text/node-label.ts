import type { Tone } from "../components/badge.js";
import type { NodeJson } from "../live/model.js";
import { timeSpan } from "./time.js";

type LabelFields = Pick<NodeJson, "state" | "overlay" | "since" | "rotationRule" | "rotationSince">;

/** The colour of a node state. */
export function stateTone(state: string): Tone {
  return state === "healthy" || state === "degraded" || state === "down" ? state : "unknown";
}

/** The colour of a node's label. A spare has the colour of its state. */
export function nodeTone(node: LabelFields): Tone {
  if (node.overlay !== "" && node.overlay !== "spare") return "maintenance";
  return isFlapping(node) ? "degraded" : stateTone(node.state);
}

/** Whether flap damping keeps a healthy node out of rotation. */
export function isFlapping({ state, overlay, rotationRule }: LabelFields): boolean {
  return overlay === "" && state === "healthy" && rotationRule === "damping";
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
