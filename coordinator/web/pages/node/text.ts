/** The sentences that describe a node's current state. */
import { remainingTrafficText, replicaTrafficText } from "../../../../common/display/role-text.js";
import type { NodeJson } from "../../live/model.js";
import { isFlapping, isOutlier } from "../../text/node-label.js";
import { clockTime } from "../../text/time.js";

/** Which requests the node gets. */
export function nodeTrafficText(
  { rotation, routedRole, reads }: Pick<NodeJson, "rotation" | "routedRole" | "reads">,
  lateProxies: readonly string[],
): string {
  const ofReplica = replicaTrafficText({ routedRole, reads });
  if (ofReplica !== null) return ofReplica;
  if (rotation === "in") return "In rotation";
  const otherwise = rotation === "draining" ? "Draining, no new connections" : "Out of rotation";
  return remainingTrafficText(routedRole, lateProxies) ?? otherwise;
}

export function nodeHeadline(node: NodeJson, nowMs: number): string {
  const { addr, state, since, overlay, overlayUntil, rotationUntil } = node;
  if (overlay !== "") {
    const until = overlayUntil === null ? "" : `, until ${clockTime(overlayUntil, nowMs)}`;
    return `${addr} is ${OVERRIDE_TEXT[overlay] ?? overlay}${until}.`;
  }
  if (isOutlier(node)) return `${addr} passes its checks, but fails requests.`;
  if (isFlapping(node)) {
    const until = rotationUntil === null ? "" : ` until ${clockTime(rotationUntil, nowMs)}`;
    return `${addr} is healthy, but flap damping keeps it out of rotation${until}.`;
  }
  const age = since === null ? "" : ` (since ${clockTime(since, nowMs)})`;
  return `${addr} is ${state}${age}.`;
}

/** Overrides as they read after "ADDR is". */
const OVERRIDE_TEXT: Readonly<Record<string, string>> = {
  drain: "being drained",
  maintenance: "in maintenance",
  spare: "a spare",
};
