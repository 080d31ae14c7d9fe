/** Rule 8: at the end, every running server that can reach the primary replicates from it. */
import type { Host } from "../schedule.js";
import { isUnattended } from "./assumptions.js";
import { seconds } from "./finding.js";
import type { Breach, Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { ticks } from "./timeline.js";

export function judgeReplicasRejoin(evidence: Evidence): readonly Breach[] {
  const { history, timeline, reigns } = evidence;
  const period = {
    fromMs: history.endMs - LIMITS.rejoinedWithinMs,
    untilMs: history.endMs - LIMITS.reactionMs,
  };
  const moments = ticks(period);
  const primary = reigns.findLast(
    ({ first, last }) => first.endedMs <= period.fromMs && last.endedMs >= period.untilMs,
  )?.host;
  if (primary === undefined) return [];
  const exceptionFor = (host: Host): Breach["excuse"] => {
    if (!moments.every((atMs) => timeline.hasMajority(atMs) && timeline.isInMajority(host, atMs)))
      return "no-majority";
    // It has restarted as a primary, and no agent has fenced it or shown that it is the same server.
    const isUnfenced = (each: Host): boolean =>
      isUnattended(evidence, each, period.untilMs) &&
      reigns.some(({ host: writer, last }) => writer === each && last.endedMs >= period.untilMs);
    return [host, primary].some(isUnfenced) ? "unfenced-primary" : null;
  };
  return timeline.servers
    .filter(
      (host) =>
        host !== primary &&
        // Redis hangs for `repl-timeout` if its primary's host is lost during a diskless load.
        history.reads.some(
          (read) => read.host === host && Math.abs(read.endedMs - period.fromMs) <= LIMITS.reactionMs,
        ) &&
        !history.reads.some(
          (read) => read.host === host && read.link === "up" && read.endedMs >= period.fromMs,
        ) &&
        moments.every(
          (atMs) =>
            timeline.connects(host, primary, atMs) &&
            [host, primary].every((each) => timeline.serves(each, atMs)),
        ),
    )
    .map((host) => ({
      atMs: period.fromMs,
      text: `${host} ran, but did not replicate from ${primary} in the last ${seconds(LIMITS.rejoinedWithinMs)}`,
      excuse: exceptionFor(host),
    }));
}
