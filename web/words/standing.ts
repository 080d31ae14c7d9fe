import type { Node } from "../live/model.js";
import { isKeptOut } from "../wake/lane.js";
import { clockTime, duration } from "./time.js";

type Standing = Pick<
  Node,
  "state" | "overlay" | "since" | "rotationRule" | "rotationSince" | "rotationUntil"
>;

/** What a node is called: by an operator's word, or that it gets nothing though it is well, or by its state. */
export function standingOf(node: Standing): string {
  return node.overlay !== "" ? node.overlay : isKeptOut(node) ? "flapping" : node.state;
}

/** For how long it is what it is called. */
export function ageOf(node: Standing, nowMs: number): string {
  const atIso = node.overlay !== "" || isKeptOut(node) ? node.rotationSince : node.since;
  return atIso === null ? "" : duration(nowMs - Date.parse(atIso));
}

/** Of a node that is or was in trouble, in as few words as there is room for. */
export function noteOf(node: Standing, nowMs: number): string {
  if (isKeptOut(node) && node.rotationUntil !== null)
    return `flapping, out until ${clockTime(node.rotationUntil, nowMs)}`;
  const word = standingOf(node);
  const age = ageOf(node, nowMs);
  return age === "" ? word : `${word} for ${age}`;
}
