import type { EtcdConfig } from "../../../common/config/schema/store.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { LogSnapshot } from "../replicated-log.js";
import { termBeyond } from "../storage/restore-snapshot.js";
import { EtcdClient } from "./client/client.js";
import { describeEtcdFailure } from "./client/errors.js";
import { EtcdKeys } from "./keys.js";
import { placeholderEntry } from "./entry-cache.js";
import { isEmpty, isUnchanged, put, removeAll } from "./client/operations.js";
import { readParts, writeSnapshot, writeValue } from "./parts.js";
import { ETCD_FORMAT, RESTORING_FORMAT, TierRecord } from "./tier-record.js";
import type { MemberRegistration, TierIdentity } from "./tier-record.js";

type RestoreOptions = {
  readonly etcd: EtcdConfig;
  readonly snapshot: LogSnapshot;
  readonly clusterId: string;
  /** The initial members, by ID. They are members even before they start. */
  readonly members: ReadonlyMap<string, MemberRegistration>;
  /** IDs of removed coordinators, which cannot be reused. */
  readonly removed: readonly string[];
  /** Awaited before the state of an existing tier is replaced. */
  readonly confirm: (clusterId: string) => Promise<void>;
};

type MemberList = {
  readonly members: readonly (readonly [string, MemberRegistration])[];
  readonly removed: readonly string[];
};

/** An estimate for the key and value of one member. */
const MEMBER_BYTES = 256;

/**
 * Replaces the state in etcd with a snapshot, atomically. One transaction of a fixed size commits the restore. The member
 * list can exceed etcd's limits for a transaction, so `finishRestore` writes it afterwards, before any coordinator starts.
 * @throws ClusterduckError CONFLICT while coordinators run; as `confirm` and `EtcdClient`.
 */
export async function restoreIntoEtcd(options: RestoreOptions): Promise<void> {
  const { etcd, snapshot, clusterId, members, removed, confirm } = options;
  const { last } = snapshot;
  const client = new EtcdClient(etcd);
  const keys = new EtcdKeys(etcd.prefix);
  const record = new TierRecord(keys);
  try {
    const tierKeys = await client.range(keys.tier);
    record.reset(tierKeys);
    const oldIdentity = record.identity;
    const running = record.members().filter(({ id }) => record.presence(id) !== null);
    if (running.length > 0) {
      const names = running.map(({ id }) => id).join(", ");
      throw new ClusterduckError("CONFLICT", `Cannot replace the state in etcd: it is in use by ${names}`, {
        hint: "Stop all coordinators first. A killed coordinator counts as running for a few seconds, until its etcd lease expires",
      });
    }
    if (oldIdentity !== null) await confirm(oldIdentity.clusterId);
    const snapshotRef = await writeSnapshot({ client, keys }, snapshot);
    // The term must increase, because proxies and agents reject messages with a lower term than they have seen.
    const termBase = termBeyond(last.term, (oldIdentity?.termBase ?? 0) + Number(tierKeys.revision));
    const list: MemberList = { members: [...members], removed };
    const pendingMembers = await writeValue({ client, keys }, last.index, Buffer.from(JSON.stringify(list)));
    const identity: TierIdentity = { format: RESTORING_FORMAT, clusterId, termBase, pendingMembers };
    const { succeeded } = await client.transact({
      compare: [isUnchanged(keys.identity, record.revisionOf(keys.identity)), isEmpty(keys.presences)],
      success: [
        put(keys.identity, JSON.stringify(identity)),
        put(keys.snapshot, JSON.stringify(snapshotRef)),
        removeAll(keys.membership),
        removeAll(keys.entriesBefore(last.index)),
        put(keys.entry(last.index), placeholderEntry(last.term)),
        removeAll(keys.entriesFrom(last.index + 1)),
      ],
      failure: [snapshotRef, pendingMembers].map(({ name }) =>
        removeAll(keys.parts("snapshots", last.index, name)),
      ),
    });
    if (!succeeded)
      throw new ClusterduckError(
        "CONFLICT",
        "Cannot replace the state in etcd: a coordinator started, or another process replaced the state at the same time",
        "Nothing was changed. Stop all coordinators, then try again",
      );
    await finishRestore(client, keys, record).catch((cause: unknown) => {
      const { message, hint } = describeEtcdFailure(cause);
      throw new ClusterduckError(
        "UNREACHABLE",
        `The snapshot is restored, but the cleanup failed: etcd ${message}`,
        {
          cause,
          hint: `${hint}. The first coordinator that starts finishes the restore`,
        },
      );
    });
  } finally {
    client.close();
  }
}

/**
 * Writes the member list of a committed restore, if that is still pending, and leaves `record` up to date. It is safe to
 * repeat and to run concurrently, because every transaction requires that the restore is still unfinished.
 */
export async function finishRestore(client: EtcdClient, keys: EtcdKeys, record: TierRecord): Promise<void> {
  record.reset(await client.range(keys.tier));
  const { identity, snapshot } = record;
  if (identity?.format !== RESTORING_FORMAT || identity.pendingMembers === undefined || snapshot === null)
    return;
  const { pendingMembers, ...finished } = identity;
  const revision = record.revisionOf(keys.identity);
  const compare = [isUnchanged(keys.identity, revision)];
  const { name, parts } = pendingMembers;
  const stored = await readParts({ client, keys }, ["snapshots", snapshot.index, name], parts);
  if (stored !== null) {
    const { members, removed } = JSON.parse(Buffer.from(stored).toString()) as MemberList;
    const puts = [
      ...members.map(([id, member]) => put(keys.member(id), JSON.stringify(member))),
      ...removed.map((id) => put(keys.removed(id), "")),
    ];
    while (puts.length > 0) {
      await client.withinLimits(async ({ operations, bytes }) => {
        const success = puts.slice(0, Math.min(operations, bytes / MEMBER_BYTES));
        await client.transact({ compare, success });
        puts.splice(0, success.length);
      });
    }
    await client.transact({
      compare,
      success: [
        put(keys.identity, JSON.stringify({ ...finished, format: ETCD_FORMAT })),
        ...keys.partsExcept("snapshots", snapshot.index, snapshot.name).map(removeAll),
        removeAll(keys.allParts("entries")),
      ],
    });
  }
  record.reset(await client.range(keys.tier));
  if (record.revisionOf(keys.identity) === revision)
    throw new ClusterduckError("LOG_CORRUPT", "The member list of an unfinished restore is missing in etcd", {
      hint: "Restore the snapshot again: duck-coordinator snapshot restore FILE",
    });
  // Another restore may have replaced this one.
  return finishRestore(client, keys, record);
}
