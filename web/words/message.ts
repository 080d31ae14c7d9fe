import { Refusal } from "../live/ask.js";

/** What went wrong, in the coordinator's words where it has answered. */
export function messageOf(thrown: unknown): string {
  if (thrown instanceof Refusal)
    return thrown.hint === "" ? thrown.message : `${thrown.message}. Hint: ${thrown.hint}`;
  return "The coordinator is not responding. If you requested a change, check whether it was applied.";
}
