import type { EtcdConfig } from "../../../common/config/model.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { LogSnapshot } from "../replicated-log.js";
import { termBeyond } from "../storage/restore-snapshot.js";
import { EtcdClient } from "./client.js";
import { Keys } from "./keys.js";
import { standIn } from "./known-entries.js";
import { isUnchanged, put, remove, removeAll } from "./operations.js";
import { writeSnapshot } from "./parts.js";
import { ETCD_FORMAT, TierRecord } from "./tier-record.js";
import type { Registration, TierIdentity } from "./tier-record.js";

type RestoreOptions = {
  readonly etcd: EtcdConfig;
  readonly snapshot: LogSnapshot;
  readonly clusterId: string;
  /** Coordinators that count from the beginning, by id: they need not come at once. */
  readonly members: ReadonlyMap<string, Registration>;
  /** Ids that nobody may have any more. */
  readonly removed: readonly string[];
  /** Awaited before the state of a tier that is there is replaced. */
  readonly confirm: (clusterId: string) => Promise<void>;
};

/**
 * Makes the tier in an etcd begin with a snapshot, all at once or not at all.
 * @throws ClusterduckError CONFLICT while coordinators run; as `confirm` and `EtcdClient`.
 */
export async function restoreIntoEtcd(options: RestoreOptions): Promise<void> {
  const { etcd, snapshot, clusterId, members, removed, confirm } = options;
  const { last } = snapshot;
  const client = new EtcdClient(etcd);
  const keys = new Keys(etcd.prefix);
  const record = new TierRecord(keys);
  try {
    const found = await client.range(keys.tier);
    record.reset(found);
    const before = record.identity;
    const running = record.members().filter(({ id }) => record.presence(id) !== null);
    if (running.length > 0) {
      const names = running.map(({ id }) => id).join(", ");
      throw new ClusterduckError("CONFLICT", `Cannot replace the state in etcd: it is in use by ${names}`, {
        hint: "Stop all coordinators first. A killed coordinator counts as running for a few seconds, until its etcd lease expires",
      });
    }
    if (before !== null) await confirm(before.clusterId);
    const place = await writeSnapshot(client, keys, snapshot);
    // Proxies and agents refuse orders of a term before the one they have seen last.
    const termBase = termBeyond(last.term, (before?.termBase ?? 0) + Number(found.revision));
    const identity: TierIdentity = { format: ETCD_FORMAT, clusterId, termBase };
    const written = [
      { key: keys.identity, value: JSON.stringify(identity) },
      { key: keys.snapshot, value: JSON.stringify(place) },
      ...[...members].map(([id, member]) => ({ key: keys.member(id), value: JSON.stringify(member) })),
      ...removed.map((id) => ({ key: keys.removed(id), value: "" })),
    ];
    const old = found.kvs.filter(({ key }) => !written.some((each) => each.key.equals(key)));
    const { succeeded } = await client.transact({
      compare: [isUnchanged(keys.identity, record.revisionOf(keys.identity))],
      success: [
        ...old.map(({ key }) => remove(key)),
        ...written.map(({ key, value }) => put(key, value)),
        removeAll(keys.entriesBefore(last.index)),
        put(keys.entry(last.index), standIn(last.term)),
        removeAll(keys.entriesFrom(last.index + 1)),
      ],
    });
    if (!succeeded)
      throw new ClusterduckError(
        "CONFLICT",
        "Cannot replace the state in etcd: another process replaced it at the same time",
      );
    await client.transact({ success: keys.partsBeside("snapshots", last.index, place.name).map(removeAll) });
  } finally {
    client.close();
  }
}
