import { ApiError } from "../live/api.js";

/** The coordinator's error message, or a generic one if it did not respond. */
export function apiErrorText(thrown: unknown): string {
  if (thrown instanceof ApiError)
    return thrown.hint === "" ? thrown.message : `${thrown.message}. Hint: ${thrown.hint}`;
  return "The coordinator is not responding. If you requested a change, check whether it was applied.";
}
