/** Rule 6: `status` never says "No problems" while writes keep failing, and names a server that a failover waits for. */
import { NO_PROBLEMS } from "../history.js";
import { SETTINGS } from "../schedule.js";
import { isUnidentified } from "./assumptions.js";
import { lossesOf } from "./exceptions.js";
import { seconds } from "./finding.js";
import type { Breach, Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { outagesOf } from "./reigns.js";
import { lengthOf, ticks } from "./timeline.js";
import { isReachable } from "./waiting.js";

export function judgeHonestStatus(evidence: Evidence): readonly Breach[] {
  return [...judgeNoProblems(evidence), ...judgeAwaitedServers(evidence)];
}

function judgeNoProblems({ history }: Evidence): readonly Breach[] {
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

/** With `wait_replicas`. A report that a server is down is not enough: it does not say that the failover depends on it. */
function judgeAwaitedServers(evidence: Evidence): readonly Breach[] {
  const { history, timeline, datasets } = evidence;
  return outagesOf(history)
    .filter((outage) => lengthOf(outage) > LIMITS.writableWithinMs)
    .flatMap((outage) => {
      const waiting = lossesOf(evidence)(outage.untilMs - LIMITS.writableWithinMs)?.waiting;
      if (waiting === undefined) return [];
      const status = history.statuses.find(({ sentMs, endedMs, problems }) => {
        const period = { fromMs: sentMs - LIMITS.writableWithinMs, untilMs: endedMs + LIMITS.reactionMs };
        if (period.fromMs < outage.fromMs || period.untilMs > outage.untilMs) return false;
        // A coordinator that is down or partitioned cannot return the leader's status.
        if (problems.length === 0 || !timeline.hasAllCoordinators(sentMs)) return false;
        const isWaiting = (atMs: number): boolean =>
          waiting.awaited(atMs).length > 0 &&
          // `min-replicas-to-write` can prolong an outage after the failover.
          !timeline.servers.some(
            (host) => isReachable(evidence, host, atMs) && datasets.lastRead(host, atMs)?.isPrimary,
          ) &&
          timeline.servers.some(
            (host) =>
              timeline.reachesMajority(host, "redis", atMs) &&
              timeline.hasSteadyMajority(host, atMs) &&
              !isUnidentified(evidence, host, atMs),
          );
        // A sign of life from the primary, such as its last packets, or a new leader restarts the wait of `down_after`.
        const recent = history.statuses
          .filter(
            (each) =>
              each.sentMs <= sentMs && each.sentMs >= sentMs - SETTINGS.downAfterMs - 2 * LIMITS.reactionMs,
          )
          .flatMap((each) => each.problems);
        const isNamed = (host: string): boolean =>
          recent.some(
            (problem) => /\bwaits\b|nodes promote/.test(problem) && problem.includes(`${host}:6379`),
          );
        return !waiting.awaited(sentMs).some(isNamed) && ticks(period).every(isWaiting);
      });
      if (status === undefined) return [];
      const text = `status did not say that the failover waits for one of ${waiting.awaited(status.sentMs).join(", ")}`;
      return [{ atMs: status.sentMs, text, excuse: null }];
    });
}
