import { ClusterduckError } from "../errors.js";
import { EVENT_TYPES } from "./catalogue.js";

/**
 * Parses an event type or a prefix: `agent` selects `agent.lost`, `agent.found` and so on.
 * @throws ClusterduckError INVALID_ARGUMENT for an unknown type, which would silently match nothing.
 */
export function parseEventType(text: string): string {
  // `changed` is the original clusterduck's name for the `nodes` event.
  const type = text === "changed" ? "nodes" : text;
  if (EVENT_TYPES.some((each) => matchesEventType(each, type))) return type;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Unknown event type ${JSON.stringify(text)}: expected one of ${EVENT_TYPES.join(", ")}, or a prefix such as agent`,
  );
}

export function matchesEventType(type: string, filter: string): boolean {
  return type === filter || type.startsWith(`${filter}.`);
}
