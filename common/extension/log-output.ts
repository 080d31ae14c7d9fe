import { systemClock } from "../async/clock.js";
import type { Logger } from "../logging/logger.js";
import { OutputTail } from "../process/output-tail.js";

/** One event per interval, with the end of that interval's output, so that a module cannot flood the log. */
const INTERVAL_MS = 250;
const EVENT_BYTES = 8 * 1024;

/** A listener that writes a module's output to the debug log. Undefined if that log is off. */
export function outputLogger(
  parent: Logger | undefined,
  path: string,
): ((chunk: Buffer) => void) | undefined {
  const logger = parent?.child("extension");
  if (logger?.isDebugEnabled() !== true) return undefined;
  let pending: OutputTail | null = null;
  const flush = (): void => {
    logger.debug("extension.output", { path, text: pending?.text().trimEnd() });
    pending = null;
  };
  return (chunk) => {
    if (pending === null) systemClock.after(INTERVAL_MS, flush);
    (pending ??= new OutputTail(EVENT_BYTES)).append(chunk);
  };
}
