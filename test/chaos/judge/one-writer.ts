/** Rule 1: one writer at a time. */
import { isUnattended, isUnfenceable } from "./assumptions.js";
import { seconds } from "./finding.js";
import type { Assumption, Breach, Evidence } from "./finding.js";
import { overlapsOf } from "./reigns.js";
import type { Reign } from "./reigns.js";
import { lengthOf, ticks } from "./timeline.js";
import type { Period } from "./timeline.js";

export function judgeOneWriter(evidence: Evidence): readonly Breach[] {
  return overlapsOf(evidence.reigns).map(({ earlier, later, period }) => ({
    atMs: period.fromMs,
    text: `${earlier.host} and ${later.host} both accepted writes for ${seconds(lengthOf(period))}`,
    excuse: excuseOf(evidence, earlier, later, period),
  }));
}

/** Every moment of the overlap needs an excuse. */
function excuseOf(evidence: Evidence, earlier: Reign, later: Reign, period: Period): Assumption | null {
  const excuses = ticks(period).map((atMs) => {
    if ([earlier, later].some(({ host }) => isUnattended(evidence, host, atMs))) return "starts-fenced";
    return isUnfenceable(evidence, earlier.host, period.fromMs, atMs) ? "agent-runs" : null;
  });
  return excuses.includes(null) ? null : (excuses[0] ?? null);
}
