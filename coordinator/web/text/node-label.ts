import type { Tone } from "../components/badge.js";
import type { NodeJson } from "../live/model.js";
import { timeSpan } from "./time.js";

type LabelFields = Pick<NodeJson, "state" | "overlay" | "since" | "rotationRule" | "rotationSince"> &
  Partial<Pick<NodeJson, "requestFailures">>;

/** The colour of a node state. */
export function stateTone(state: string): Tone {
  return state === "healthy" || state === "degraded" || state === "down" ? state : "unknown";
}

/** The colour of a node's label. A spare has the colour of its state. */
export function nodeTone(node: LabelFields): Tone {
  if (node.overlay !== "" && node.overlay !== "spare") return "maintenance";
  return isFlapping(node) || isOutlier(node) ? "degraded" : stateTone(node.state);
}

/** Whether flap damping keeps a healthy node out of rotation. */
export function isFlapping({ state, overlay, rotationRule }: LabelFields): boolean {
  return overlay === "" && state === "healthy" && rotationRule === "damping";
}

/** Whether a node passes its checks but fails clients' requests. */
export function isOutlier({ state, overlay, requestFailures }: LabelFields): boolean {
  return overlay === "" && state === "healthy" && requestFailures != null;
}

/** A node's label: its override, else what is wrong with it although it is healthy, else its state. */
export function nodeLabel(node: LabelFields): string {
  if (isOutlier(node)) return "failing requests";
  return node.overlay !== "" ? node.overlay : isFlapping(node) ? "flapping" : node.state;
}

/** How long the node has had its current label. */
export function labelAge(node: LabelFields, nowMs: number): string {
  const usualIso = node.overlay !== "" || isFlapping(node) ? node.rotationSince : node.since;
  const atIso = isOutlier(node) ? (node.requestFailures?.since ?? null) : usualIso;
  return atIso === null ? "" : timeSpan(nowMs - Date.parse(atIso));
}
