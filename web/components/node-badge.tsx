import type { NodeJson } from "../live/model.js";
import { nowMs } from "../live/store.js";
import { labelAge, nodeLabel, nodeTone } from "../text/node-label.js";
import { Badge } from "./badge.js";

/** A node's override or state. `hasAge` adds how long it has lasted: "Down 4 min". */
export function NodeBadge({ node, hasAge = false }: { readonly node: NodeJson; readonly hasAge?: boolean }) {
  const label = nodeLabel(node);
  return (
    <Badge tone={nodeTone(node)}>
      {label.charAt(0).toUpperCase() + label.slice(1)}
      {hasAge && ` ${labelAge(node, nowMs.value)}`}
    </Badge>
  );
}
