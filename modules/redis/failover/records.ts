/** Derives the cooldown, the former primary and restores from a cluster's failover records. Pure. */
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { TERM_JUMP } from "../../../coordinator/log/replicated-log.js";
import type { FailoverRecord } from "../../../coordinator/state/failover/model.js";
import type { NodeRecord, StateView } from "../../../coordinator/state/model.js";
import { primaryRecord } from "../../../coordinator/state/failover/primary.js";
import { nodeKey } from "../../../common/model/node.js";
import type { PrimaryRecord } from "../../../coordinator/state/failover/primary.js";
import { clusterFailovers } from "../../../coordinator/state/failover/failover-records.js";

/** A cluster's failover records since another tool last managed its roles, oldest first. */
export function recordsOf(state: Pick<StateView, "failovers">, cluster: string): readonly FailoverRecord[] {
  const records = [...clusterFailovers(state, cluster)];
  return records.slice(records.findLastIndex(({ isExpired }) => isExpired === true) + 1);
}

/** For a cluster without a primary: the last record of its servers in another cluster, as after a rename of nodes that agents declare. */
export function recordElsewhere(
  state: Pick<StateView, "failovers" | "nodes">,
  cluster: string,
): PrimaryRecord | undefined {
  if (primaryRecord(state, cluster) !== undefined) return undefined;
  const isNode = (addr: string): boolean => state.nodes.has(nodeKey({ cluster, addr }));
  const newest = [...state.failovers.values()].findLast(
    (record) =>
      record.cluster !== cluster &&
      record.end?.isDone === true &&
      [record.to, ...(record.formerNodes ?? []), ...Object.keys(record.replication?.replicas ?? {})].some(
        isNode,
      ),
  );
  return newest && primaryRecord(state, newest.cluster);
}

/** The earliest time for the next switchover from a primary that cannot save, Unix milliseconds. The next primary may not be able to either. */
export function cooldownUntilMs(records: readonly FailoverRecord[]): number {
  const end = records.findLast((record) => record.isForStall === true && record.end?.isDone === true)?.end;
  return end == null ? 0 : end.atMs + TIMING.calmMs;
}

/** The last primary other than the current one. */
export function formerPrimary(records: readonly FailoverRecord[]): string | null {
  const primaries = records.flatMap(({ from, to, end }) => (end?.isDone === true ? [from, to] : []));
  return primaries.findLast((addr) => addr !== null && addr !== primaries.at(-1)) ?? null;
}

/** The node's last known role covers a primary whose failover has left the bounded history. */
export function hasBeenPrimary(
  state: Pick<StateView, "failovers">,
  { cluster, addr, role }: NodeRecord,
): boolean {
  return role === "primary" || recordsOf(state, cluster).some(({ from, to }) => from === addr || to === addr);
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
