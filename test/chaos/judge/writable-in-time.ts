/** Rule 5: the application writes again at most 15 s later than with Sentinel, plus the wait for missing data. */
import type { History } from "../history.js";
import type { Host } from "../schedule.js";
import { lossesOf } from "./exceptions.js";
import { EXCEPTIONS, seconds } from "./finding.js";
import type { Breach, Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { outagesOf } from "./reigns.js";
import { lengthOf, periodsOf, ticks } from "./timeline.js";
import type { Period } from "./timeline.js";

const { writableWithinMs, dataWaitMs, reactionMs } = LIMITS;

export function judgeWritableInTime(evidence: Evidence): readonly Breach[] {
  const { history, sentinel } = evidence;
  const isDue = (atMs: number): boolean =>
    sentinel === undefined ? couldServe(evidence, atMs) : sentinelServes(history, sentinel, atMs);
  return outagesOf(history)
    .filter(isLong)
    .flatMap((outage) => periodsOf(outage, isDue).filter(isLong))
    .flatMap((period) => judgeDelay(evidence, period));
}

/** Only Sentinel's application wrote in this period. The clock starts again when an exception ends. */
function judgeDelay(evidence: Evidence, period: Period): readonly Breach[] {
  const lossAt = lossesOf(evidence);
  const exceptions = new Map(ticks(period).map((atMs) => [atMs, lossAt(atMs)?.exceptionAt(atMs) ?? null]));
  const findOverdue = (counts: (atMs: number) => boolean): Period | undefined =>
    periodsOf(period, counts).find((each) => lengthOf(each) > writableWithinMs + dataWaitMs) ??
    periodsOf(period, (atMs) => counts(atMs) && lossAt(atMs)?.hasAllData(atMs) === true).find(isLong);
  const rival = evidence.sentinel === undefined ? "it reached a server" : "it could with Sentinel";
  const breach = (overdue: Period, excuse: Breach["excuse"]): Breach => ({
    atMs: overdue.fromMs,
    text: `the application could not write for ${seconds(lengthOf(overdue))}, although ${rival}`,
    excuse,
  });
  const overdue = findOverdue((atMs) => exceptions.get(atMs) === null);
  if (overdue !== undefined) return [breach(overdue, null)];
  const applied = new Set(exceptions.values());
  // Without a majority the wait for data has not begun, so it does not explain the delay.
  if (findOverdue(() => true) === undefined && !applied.has("no-majority")) return [];
  return EXCEPTIONS.filter((each) => applied.has(each)).map((excuse) => breach(period, excuse));
}

function isLong(period: Period): boolean {
  return lengthOf(period) > writableWithinMs;
}

/** Whether Sentinel's application wrote at the same time after the same step, or at the end of that step if it was shorter. */
function sentinelServes({ stepsMs }: History, sentinel: History, atMs: number): boolean {
  const step = stepsMs.findLastIndex((stepMs) => stepMs <= atMs);
  const sameMs = Math.min(
    (sentinel.stepsMs[step] ?? 0) + atMs - (stepsMs[step] ?? 0),
    sentinel.stepsMs[step + 1] ?? sentinel.endMs,
  );
  return sentinel.servedMs.some((servedMs) => servedMs <= sameMs && sameMs - servedMs <= reactionMs);
}

/** Stands in for Sentinel, and demands more: it needs no time, no quorum and no data. */
function couldServe({ timeline, history, datasets }: Evidence, atMs: number): boolean {
  const running = timeline.servers.filter((host) => timeline.serves(host, atMs));
  // Redis accepts no role change during a stalled diskless load, from Sentinel either.
  const responding = running.filter(
    (host) => atMs - (datasets.lastRead(host, atMs)?.endedMs ?? 0) <= reactionMs,
  );
  const hasReplica = (host: Host): boolean =>
    responding.some((other) => other !== host && timeline.connects(host, other, atMs));
  if (!history.setup.needsReplica) return running.length > 0;
  // With `min-replicas-to-write`, a forced full sync stops Sentinel's primary too.
  const recent = timeline.during({ fromMs: atMs - reactionMs, untilMs: atMs });
  return responding.some(hasReplica) && recent.every(({ state }) => state !== "fullSync");
}
