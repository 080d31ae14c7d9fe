/** Rule 6: `status` never says "No problems" while writes keep failing. */
import { NO_PROBLEMS } from "../history.js";
import { seconds } from "./finding.js";
import type { Breach, Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { outagesOf } from "./reigns.js";

export function judgeHonestStatus({ history }: Evidence): readonly Breach[] {
  return outagesOf(history).flatMap(({ fromMs, untilMs }) => {
    const status = history.statuses.find(
      ({ text, sentMs, endedMs }) =>
        text === NO_PROBLEMS &&
        sentMs >= fromMs + LIMITS.reportedWithinMs &&
        endedMs + LIMITS.reactionMs <= untilMs,
    );
    if (status === undefined) return [];
    const text = `status said "No problems" after ${seconds(status.sentMs - fromMs)} without writes`;
    return [{ atMs: status.sentMs, text, excuse: null }];
  });
}
