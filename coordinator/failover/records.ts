/** Derives the cooldown, the former primary and restores from a cluster's failover records. Pure. */
import { backoffMs } from "../../common/async/backoff.js";
import { BY_AUTO_FAILOVER } from "../../common/model/failover.js";
import { TERM_JUMP } from "../log/storage/restore-snapshot.js";
import type { FailoverRecord, StateView } from "../state/model.js";
import type { PrimaryRecord } from "../state/failover/primary.js";

/** The pause after an automatic failover. It doubles with each further one within an hour. */
const COOLDOWN = { firstMs: 60_000, maxMs: Infinity };
const HOUR_MS = 3_600_000;

/** A cluster's failover records, oldest first. */
export function recordsOf(
  { failovers }: Pick<StateView, "failovers">,
  cluster: string,
): readonly FailoverRecord[] {
  return [...failovers.values()].filter((record) => record.cluster === cluster);
}

/** The earliest time for the next automatic failover, Unix milliseconds. */
export function cooldownUntilMs(records: readonly FailoverRecord[], nowMs: number): number {
  const done = records.filter(({ end }) => end?.isDone === true);
  // Resuming a fenced primary does not count as a failover.
  const times = done
    .filter(({ by, to }, at) => by === BY_AUTO_FAILOVER && to !== done[at - 1]?.to)
    .map(({ end }) => end?.atMs ?? 0)
    .filter((atMs) => nowMs - atMs < HOUR_MS);
  const last = times.at(-1);
  return last === undefined ? 0 : last + backoffMs(COOLDOWN, times.length);
}

/** The last primary other than the current one. */
export function formerPrimary(records: readonly FailoverRecord[]): string | null {
  const primaries = records.flatMap(({ from, to, end }) => (end?.isDone === true ? [from, to] : []));
  return primaries.findLast((addr) => addr !== null && addr !== primaries.at(-1)) ?? null;
}

/**
 * Whether the coordinators may have been restored from a backup since the record was confirmed. A restore raises the
 * Raft term by `TERM_JUMP`, but a busy etcd can do so too, so the record must be checked against the servers.
 */
export function mayPredateRestore(
  { term, events }: Pick<StateView, "term" | "events">,
  record: PrimaryRecord,
): boolean {
  if (term < TERM_JUMP) return false;
  const confirmedIn =
    record.replication?.term ?? events.find(({ index }) => index >= Number(record.id))?.term ?? term;
  return term - confirmedIn >= TERM_JUMP;
}
