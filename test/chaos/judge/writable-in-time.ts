/** Rule 5: if a majority of the coordinators and a replica that was in sync can reach each other, a primary is writable in time. */
import type { Write } from "../history.js";
import { SETTINGS } from "../schedule.js";
import type { Host } from "../schedule.js";
import { isUnattended, periodsWithoutAgent } from "./assumptions.js";
import { seconds } from "./finding.js";
import type { Breach, Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { outagesOf } from "./reigns.js";
import type { Outage } from "./reigns.js";
import { lengthOf, periodsOf } from "./timeline.js";
import type { Period } from "./timeline.js";

export function judgeWritableInTime(evidence: Evidence): readonly Breach[] {
  return outagesOf(evidence.history)
    .filter(isOverdue)
    .flatMap((found) => {
      const outage = { ...found, last: lastRightfulWrite(evidence, found) };
      const { host } = outage.last;
      const doubtful = periodsWithoutAgent(evidence, host);
      const isFenceable = (atMs: number): boolean =>
        evidence.timeline.reachesMajority(host, "redis", atMs) ||
        !doubtful.some(({ fromMs, untilMs }) => fromMs <= atMs && atMs <= untilMs);
      return (
        findBreach(evidence, outage, null, isFenceable) ??
        findBreach(evidence, outage, "agent-runs", () => true) ??
        []
      );
    });
}

/** A server that wrote between its restart and its fence was no primary, and replicas are not measured against it. */
function lastRightfulWrite(evidence: Evidence, { last }: Outage): Write {
  const isRightful = ({ host, endedMs, isAcknowledged }: Write): boolean =>
    isAcknowledged && endedMs <= last.endedMs && !isUnattended(evidence, host, endedMs);
  return evidence.history.writes.findLast(isRightful) ?? last;
}

/** The first overdue part of an outage in which one server could be the primary, counting only moments that `counts`. */
function findBreach(
  evidence: Evidence,
  outage: Outage,
  excuse: Breach["excuse"],
  counts: (atMs: number) => boolean,
): Breach | undefined {
  const settled = settledWrite(evidence, outage);
  for (const host of evidence.timeline.servers) {
    const period = periodsOf(
      outage,
      (atMs) => counts(atMs) && canTakeOver(evidence, host, settled, atMs),
    ).find(isOverdue);
    if (period === undefined) continue;
    const text = `no server accepted writes for ${seconds(lengthOf(period))}, although ${host} was in sync and reachable`;
    return { atMs: period.fromMs, text, excuse };
  }
  return undefined;
}

function isOverdue(period: Period): boolean {
  return lengthOf(period) > LIMITS.writableWithinMs;
}

/** A server that has restarted cannot show that it was in sync, until all servers can be compared. */
function canTakeOver(evidence: Evidence, server: Host, settled: Write, atMs: number): boolean {
  const { timeline, datasets } = evidence;
  const isReachable = (host: Host): boolean => timeline.reachesMajority(host, "redis", atMs);
  const read = datasets.readsOf(server).findLast(({ endedMs }) => endedMs <= atMs);
  // A server that has no recent read is loading, and may have flushed what it had.
  if (read === undefined || atMs - read.endedMs > LIMITS.reactionMs) return false;
  if (!isReachable(server) || !datasets.shows(read, settled.id)) return false;
  const hasRestarted = timeline.exitOf(server, { fromMs: settled.endedMs, untilMs: atMs }) !== undefined;
  return !hasRestarted || timeline.servers.every(isReachable);
}

/** The write of the last primary's dataset that a replica must hold to be within `max_lag`. */
function settledWrite({ history, datasets }: Evidence, { last }: Outage): Write {
  const beforeMs = last.endedMs - SETTINGS.maxLagMs + LIMITS.reactionMs;
  const isInDataset = ({ id, isAcknowledged }: Write): boolean =>
    isAcknowledged &&
    datasets.copiesOf(id).some(({ host, missedMs }) => host === last.host && missedMs > last.endedMs);
  const { writes } = history;
  return (
    writes.findLast((write) => write.endedMs <= beforeMs && isInDataset(write)) ??
    writes.find(isInDataset) ??
    last
  );
}
