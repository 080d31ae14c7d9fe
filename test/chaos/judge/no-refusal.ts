/** Rule 4: a working primary refuses no write while its agent reaches a majority of the coordinators, or all its replicas follow it. */
import { SETTINGS } from "../schedule.js";
import type { Host } from "../schedule.js";
import { isUnattended } from "./assumptions.js";
import type { Breach, Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { overlapsOf } from "./reigns.js";
import type { Reign } from "./reigns.js";
import { TICK_MS, lengthOf, periodsOf, ticks } from "./timeline.js";

/** Judges the first refusal of each primary. Rule 5 limits how long the refusals last. */
export function judgeNoRefusal(evidence: Evidence): readonly Breach[] {
  const { timeline } = evidence;
  const overlaps = overlapsOf(evidence.reigns);
  return evidence.reigns.flatMap((reign): readonly Breach[] => {
    const { host, first, failed } = reign;
    if (failed === undefined || hasCause(evidence, reign, failed.endedMs)) return [];
    // One of two writers has to be fenced, and rule 1 reports them.
    const isRivalled = overlaps.some(
      ({ earlier, later, period }) =>
        [earlier, later].includes(reign) && failed.sentMs - period.untilMs <= LIMITS.aftermathMs,
    );
    if (isRivalled) return [];
    const text = `${host} refused writes, although it worked and had the coordinators or all its replicas`;
    const recently = ticks({ fromMs: failed.endedMs - SETTINGS.downAfterMs, untilMs: failed.endedMs });
    const isWithoutQuorum = recently.some(
      (atMs) =>
        timeline.reachesMajority(host, "agent", atMs) &&
        !timeline.hasSteadyMajority(host, atMs) &&
        !isFollowed(evidence, host, atMs),
    );
    const excuse = isUnattended(evidence, host, first.endedMs)
      ? "starts-fenced"
      : isWithoutQuorum
        ? "majority-runs"
        : null;
    return [{ atMs: failed.endedMs, text, excuse }];
  });
}

/** A cause is an exit, a switchover, a drain, `min-replicas-to-write`, or a loss of support that is longer than a harmless fault. */
function hasCause(evidence: Evidence, { host, first }: Reign, refusedMs: number): boolean {
  const { timeline } = evidence;
  const recently = { fromMs: refusedMs - LIMITS.aftermathMs, untilMs: refusedMs };
  if (timeline.downtimes(host, recently).some(({ untilMs }) => untilMs > first.endedMs)) return true;
  if (timeline.during(recently).some(({ state }) => state === "switchover")) return true;
  if (timeline.during(recently).some((each) => each.state === "drain" && each.host === host)) return true;
  const isAlone = (atMs: number): boolean =>
    timeline.during({ fromMs: atMs - TICK_MS, untilMs: atMs }).some(({ state }) => state === "fullSync") ||
    !timeline.servers.some((each) => each !== host && follows(evidence, each, host, atMs));
  if (evidence.history.setup.needsReplica && ticks(recently).some(isAlone)) return true;
  const isSucceeded = evidence.reigns.some(
    (next) => next.host !== host && Math.abs(next.first.endedMs - refusedMs) <= LIMITS.reactionMs,
  );
  // A primary whose agent stays away for longer than a restart takes may be switched over while that is still safe.
  const noticed = { fromMs: recently.fromMs - LIMITS.reactionMs, untilMs: refusedMs };
  const absences = periodsOf(noticed, (atMs) => !timeline.runs(host, "agent", atMs));
  if (isSucceeded && absences.some((each) => lengthOf(each) >= LIMITS.aftermathMs - TICK_MS)) return true;
  const around = {
    fromMs: recently.fromMs - SETTINGS.downAfterMs,
    untilMs: refusedMs + SETTINGS.downAfterMs,
  };
  return periodsOf(around, (atMs) => !isSupported(evidence, host, atMs), LIMITS.reactionMs).some(
    (period) =>
      period.fromMs <= refusedMs &&
      period.untilMs >= recently.fromMs &&
      lengthOf(period) >= LIMITS.harmlessMs,
  );
}

function isSupported(evidence: Evidence, primary: Host, atMs: number): boolean {
  const { timeline } = evidence;
  return (
    timeline.runs(primary, "redis", atMs) &&
    !timeline.is(primary, "blocked", atMs) &&
    (timeline.reachesMajority(primary, "agent", atMs) || isFollowed(evidence, primary, atMs))
  );
}

function isFollowed(evidence: Evidence, primary: Host, atMs: number): boolean {
  return evidence.timeline.servers.every(
    (host) => host === primary || follows(evidence, host, primary, atMs),
  );
}

/** Only the schedule ends replication. A replica that clusterduck detaches is no cause for stopping the primary. */
function follows({ timeline, datasets }: Evidence, replica: Host, primary: Host, atMs: number): boolean {
  const pair = [replica, primary];
  const interruptions = timeline.during({ fromMs: -Infinity, untilMs: atMs }).filter((each) => {
    if (each.state === "cut") return pair.includes(each.host) && pair.includes(each.to);
    if ("program" in each) return each.program === "redis" && pair.includes(each.host);
    if (each.state === "blocked") return each.host === primary;
    return each.state === "switchover" || each.state === "fullSync";
  });
  const sinceMs = Math.max(...interruptions.map(({ untilMs }) => untilMs));
  return datasets
    .readsIn(replica, { fromMs: sinceMs, untilMs: atMs })
    .some(({ source, link }) => source === primary && link === "up");
}
