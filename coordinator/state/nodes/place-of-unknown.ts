import type { Placement } from "../../../common/model/node.js";
import type { NodeRecord } from "../model.js";

/** An unknown node keeps its rotation. After an override, standby or lack of data ends, its last known state decides. */
export function placeOfUnknown({ rotation, heldState }: NodeRecord): Placement {
  if (!["overlay", "standby", "data"].includes(rotation.rule)) return rotation;
  if (heldState === "unknown") return { place: "out", rule: "new" };
  return { place: heldState === "healthy" ? "in" : "out", rule: "state" };
}
