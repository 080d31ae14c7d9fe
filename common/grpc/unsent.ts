import { TransportError } from "./transport-error.js";

/** Whether a call certainly did not reach the server. Such a call can be repeated elsewhere, even if it is a change. */
export function isUnsent(thrown: unknown): boolean {
  return thrown instanceof TransportError && !thrown.isSent;
}
