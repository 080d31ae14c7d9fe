import type { EtcdConfig } from "../../common/config/model.js";
import type { LogPosition } from "../log/replicated-log.js";
import { realDisk } from "../log/storage/disk.js";
import { readSnapshotFile } from "../log/storage/snapshot-file.js";
import { adoptSnapshotTier } from "../members/tier-file.js";
import { StateMachine } from "../state/machine.js";
import { confirm } from "./confirm.js";

/**
 * Makes the tier in an etcd begin with a snapshot file. Whoever was a coordinator then still is one.
 * @param dataDir of this host's coordinator, which belongs to that tier from now on.
 * @throws ClusterduckError as `readSnapshotFile`, `restoreIntoEtcd` and `confirm`.
 */
export async function bringIntoEtcd({
  etcd,
  file,
  dataDir,
  isAgreed,
}: {
  readonly etcd: EtcdConfig;
  readonly file: string;
  readonly dataDir: string;
  readonly isAgreed: boolean;
}): Promise<LogPosition> {
  const { restoreIntoEtcd } = await import("../log/etcd/restore-into-etcd.js");
  const { last, data } = await readSnapshotFile(realDisk, file);
  const machine = new StateMachine();
  await machine.load(data);
  const { clusterId, members } = machine.view;
  const present = [...members.values()].filter(({ removedAtMs }) => removedAtMs === null);
  const removed = [...members.values()].filter(({ removedAtMs }) => removedAtMs !== null);
  await restoreIntoEtcd({
    etcd,
    snapshot: { last, data },
    clusterId,
    members: new Map(present.map(({ id, raftAddress, diskId }) => [id, { address: raftAddress, diskId }])),
    removed: removed.map(({ id }) => id),
    confirm: (before) =>
      confirm({
        answer: etcd.prefix,
        stake: `etcd already holds the state of coordinator tier ${before} at ${etcd.prefix}. The snapshot will replace all of it`,
        isAgreed,
        hint: "Back up the current state first (duckctl snapshot save FILE) and repeat with --yes, or use another prefix",
      }),
  });
  await adoptSnapshotTier(clusterId, dataDir);
  return last;
}
