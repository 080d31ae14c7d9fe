import { countNodes } from "../../common/display/node-counts.js";
import type { NodeCounts } from "../../common/display/node-counts.js";
import type { NodeJson } from "../live/model.js";

/** Counts nodes by state, in the same way as the status headline. */
export function countsOf(members: readonly { readonly value: NodeJson }[]): NodeCounts {
  return countNodes(
    members.map(({ value: { state, overlay, rotationRule } }) => ({
      state,
      isSetAside: overlay !== "",
      isDamped: rotationRule === "damping",
    })),
  );
}
