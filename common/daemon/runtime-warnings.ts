import { setMaxListeners } from "node:events";
import type { Logger } from "../logging/logger.js";

/** Logs Node's warnings as events. Node would print them as text, which breaks JSON logs and counts as an error in the journal. */
export function logRuntimeWarnings(logger: Logger): void {
  // Any number of tasks may wait for one AbortSignal, and Node reports the eleventh as a leak.
  setMaxListeners(0);
  // The only listener is Node's printer, which --no-warnings leaves out.
  if (process.listenerCount("warning") === 0) return;
  process.removeAllListeners("warning");
  process.on("warning", ({ name, message, stack }) =>
    logger.warn("daemon.runtime_warning", { name, message, stack }),
  );
}
