import type { NodeJson } from "../live/model.js";
import { nowMs } from "../live/store.js";
import { labelAge, nodeLabel } from "../text/node-label.js";
import { currentState } from "../timeline/lane.js";
import { Badge } from "./badge.js";
import type { Tone } from "./badge.js";

export function nodeTone(node: NodeJson): Tone {
  const state = currentState(node);
  return state === "overridden" ? "maintenance" : state;
}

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
