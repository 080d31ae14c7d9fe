import type { NodeJson } from "../live/model.js";
import { nowMs } from "../live/store.js";
import { labelAge, nodeLabel, nodeTone } from "../text/node-label.js";
import { Badge, capitalized } from "./badge.js";

/** A node's override or state. `hasAge` adds how long it has lasted: "Down 4 min". */
export function NodeBadge({ node, hasAge = false }: { readonly node: NodeJson; readonly hasAge?: boolean }) {
  return (
    <Badge tone={nodeTone(node)}>
      {capitalized(nodeLabel(node))}
      {hasAge && ` ${labelAge(node, nowMs.value)}`}
    </Badge>
  );
}
