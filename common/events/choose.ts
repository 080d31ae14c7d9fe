import { ClusterduckError } from "../errors.js";
import { EVENT_TYPES } from "./catalogue.js";

/** The seed's word for a changed set of nodes. */
const ALIASES: Readonly<Record<string, string>> = { changed: "nodes" };

/**
 * A type as people ask for it: `agent` stands for `agent.lost` and `agent.found`.
 * @throws ClusterduckError INVALID_ARGUMENT that lists the types: a misspelt one would stay silent for ever.
 */
export function readEventType(text: string): string {
  const type = Object.hasOwn(ALIASES, text) ? (ALIASES[text] ?? text) : text;
  if (EVENT_TYPES.some((each) => isTypeOf(each, type))) return type;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Unknown event type ${JSON.stringify(text)}: expected one of ${EVENT_TYPES.join(", ")}, or a prefix such as agent`,
  );
}

export function isTypeOf(type: string, wanted: string): boolean {
  return type === wanted || type.startsWith(`${wanted}.`);
}
