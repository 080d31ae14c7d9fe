import { countNodes } from "../../common/display/node-counts.js";
import type { NodeCounts } from "../../common/display/node-counts.js";
import type { Node } from "../live/model.js";

/** The same counts as in the status headline. */
export function countsOf(members: readonly { readonly value: Node }[]): NodeCounts {
  return countNodes(
    members.map(({ value: { state, overlay, rotationRule } }) => ({
      state,
      isSetAside: overlay !== "",
      isDamped: rotationRule === "damping",
    })),
  );
}
