/** Rule 5: if a majority of the coordinators and a replica that was in sync can reach each other, a primary is writable in time. */
import type { Read, Write } from "../history.js";
import { SETTINGS } from "../schedule.js";
import type { Host } from "../schedule.js";
import {
  hasLostHistory,
  isRejoining,
  isUnattended,
  isUnidentified,
  periodsWithoutAgent,
  sharesNoOffset,
} from "./assumptions.js";
import { seconds } from "./finding.js";
import type { Assumption, Breach, Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { outagesOf } from "./reigns.js";
import type { Outage } from "./reigns.js";
import { lengthOf, periodsOf } from "./timeline.js";
import type { Period } from "./timeline.js";
import { Waiting, isReachable } from "./waiting.js";

type Condition = (server: Host, atMs: number) => boolean;

export function judgeWritableInTime(evidence: Evidence): readonly Breach[] {
  return outagesOf(evidence.history)
    .filter(isOverdue)
    .flatMap((found) => {
      const outage = { ...found, last: lastRightfulWrite(evidence, found) };
      const waiting = new Waiting(evidence, outage.last);
      const assumptions = assumptionsOf(evidence, outage, waiting);
      // The assumptions are waived one after another. The one whose waiver reveals a breach excuses it.
      for (let waived = 0; waived <= assumptions.length; waived++) {
        const breach = findBreach(
          evidence,
          outage,
          assumptions[waived - 1]?.[0] ?? null,
          (server, atMs) =>
            assumptions.slice(waived).every(([, holds]) => holds(server, atMs)) &&
            waiting.awaited(atMs).length === 0 &&
            !waiting.isUnprovable(server, atMs),
        );
        if (breach !== undefined) return breach;
      }
      return [];
    });
}

function assumptionsOf(
  evidence: Evidence,
  outage: Outage,
  waiting: Waiting,
): readonly (readonly [Assumption, Condition])[] {
  const { timeline, datasets } = evidence;
  const { host, id } = outage.last;
  const doubtful = periodsWithoutAgent(evidence, host);
  const rejoining = timeline.servers.filter((server) => isRejoining(evidence, server, outage.last));
  const unsynced = timeline.servers.filter((server) => sharesNoOffset(evidence, server, outage.last));
  const hasRestarted: Condition = (server, atMs) =>
    timeline.exitOf(server, { fromMs: outage.fromMs, untilMs: atMs }) !== undefined;
  const isFenceable = (atMs: number): boolean =>
    (timeline.reachesMajority(host, "redis", atMs) && !isUnidentified(evidence, host, atMs)) ||
    !doubtful.some(({ fromMs, untilMs }) => fromMs <= atMs && atMs <= untilMs);
  // A server that has restarted is compared with all others, so they must all be identified.
  const isIdentified: Condition = (server, atMs) =>
    (hasRestarted(server, atMs) ? timeline.servers : [server]).every(
      (each) => !isUnidentified(evidence, each, atMs),
    );
  const settled = settledWrite(evidence, outage);
  const hasPrimaryData = (atMs: number): boolean =>
    [id, settled.id].some((each) =>
      datasets.copiesOf(each).some((copy) => copy.host === host && copy.missedMs > atMs),
    );
  return [
    ["replica-known", (server) => !rejoining.includes(server)],
    [
      "starts-fenced",
      (server, untilMs) =>
        !waiting.hasStrayWrites(untilMs) &&
        (!hasRestarted(server, untilMs) ||
          !hasLostHistory(evidence, host, { fromMs: outage.fromMs, untilMs })),
    ],
    [
      "restart-keeps-data",
      (server, atMs) => !unsynced.includes(server) && (!hasRestarted(server, atMs) || hasPrimaryData(atMs)),
    ],
    ["majority-runs", (server, atMs) => timeline.hasSteadyMajority(server, atMs)],
    ["agent-runs", (server, atMs) => isFenceable(atMs) && isIdentified(server, atMs)],
  ];
}

/**
 * A server that wrote before its fence, after a restart or after its replacement, was no primary to measure replicas
 * against. The primary itself was, if it returned with its data: the clients cannot tell that from a quick promotion.
 */
export function lastRightfulWrite(evidence: Evidence, { last }: Outage): Write {
  const isRightful = ({ host, endedMs, isAcknowledged }: Write): boolean =>
    isAcknowledged &&
    endedMs <= last.endedMs &&
    !isUnattended(evidence, host, endedMs) &&
    evidence.reigns.findLast(
      ({ first }) => first.endedMs <= endedMs && !isUnattended(evidence, first.host, first.endedMs),
    )?.host === host;
  const rightful = evidence.history.writes.findLast(isRightful) ?? last;
  const { datasets, timeline } = evidence;
  const settled = settledWrite(evidence, { last: rightful });
  const isSameProcess = ({ endedMs }: Read): boolean =>
    timeline.exitOf(last.host, {
      fromMs: Math.min(endedMs, last.endedMs),
      untilMs: Math.max(endedMs, last.endedMs),
    }) === undefined;
  const hasKeptData = datasets
    .readsOf(last.host)
    .some((read) => datasets.shows(read, settled.id) && isSameProcess(read));
  return rightful.host === last.host && hasKeptData ? last : rightful;
}

/** The first overdue part of an outage in which one server could be the primary, counting only moments that `counts`. */
function findBreach(
  evidence: Evidence,
  outage: Outage,
  excuse: Breach["excuse"],
  counts: Condition,
): Breach | undefined {
  const settled = settledWrite(evidence, outage);
  for (const host of evidence.timeline.servers) {
    const period = periodsOf(
      outage,
      (atMs) => canTakeOver(evidence, host, settled, atMs) && counts(host, atMs),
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
  const read = datasets.lastRead(server, atMs);
  if (read === undefined || !isReachable(evidence, server, atMs) || !datasets.shows(read, settled.id))
    return false;
  const hasRestarted = timeline.exitOf(server, { fromMs: settled.endedMs, untilMs: atMs }) !== undefined;
  return !hasRestarted || timeline.servers.every((host) => isReachable(evidence, host, atMs));
}

/** The write of the last primary's dataset that a replica must hold to be within `max_lag`. */
function settledWrite({ history, datasets }: Evidence, { last }: Pick<Outage, "last">): Write {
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
