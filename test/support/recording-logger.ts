import { createLogger } from "../../common/logging/logger.js";
import type { LoggedEvent } from "./program.js";

/** A logger that keeps its lines. `linesOf` returns those of one event, oldest first. */
export function recordingLogger() {
  const lines: LoggedEvent[] = [];
  const write = (line: string): void => void lines.push(JSON.parse(line) as LoggedEvent);
  return {
    logger: createLogger({ program: "test", write, isTextFormat: false }),
    linesOf: (event: string): readonly LoggedEvent[] => lines.filter((line) => line.event === event),
  };
}
