import type { EtcdConfig } from "../../common/config/schema/store.js";
import type { LogPosition } from "../log/replicated-log.js";
import { realDisk } from "../log/storage/disk.js";
import { readSnapshotFile } from "../log/storage/snapshot-file.js";
import { resetTierFileForSnapshot } from "../members/tier-file.js";
import { StateMachine } from "../state/machine.js";
import { confirm } from "./confirm.js";

type RestoreOptions = {
  readonly etcd: EtcdConfig;
  readonly file: string;
  /** The local coordinator's data directory, which is assigned to the restored tier. */
  readonly dataDir: string;
  readonly isConfirmed: boolean;
};

/**
 * Restores a snapshot file into etcd. The snapshot's coordinators remain members.
 * @throws ClusterduckError as `readSnapshotFile`, `restoreIntoEtcd` and `confirm`.
 */
export async function restoreFileIntoEtcd(options: RestoreOptions): Promise<LogPosition> {
  const { etcd, file, dataDir, isConfirmed } = options;
  const { restoreIntoEtcd } = await import("../log/etcd/restore-into-etcd.js");
  const { last, data } = await readSnapshotFile(realDisk, file);
  const machine = new StateMachine();
  await machine.load(data);
  const { clusterId, members } = machine.view;
  const current = [...members.values()].filter(({ removedAtMs }) => removedAtMs === null);
  const removed = [...members.values()].filter(({ removedAtMs }) => removedAtMs !== null);
  await restoreIntoEtcd({
    etcd,
    snapshot: { last, data },
    clusterId,
    members: new Map(current.map(({ id, raftAddress, diskId }) => [id, { address: raftAddress, diskId }])),
    removed: removed.map(({ id }) => id),
    confirm: (existingId) =>
      confirm({
        expectedInput: etcd.prefix,
        warning: `etcd already holds the state of coordinator tier ${existingId} at ${etcd.prefix}. The snapshot will replace all of it`,
        isConfirmed,
        hint: "Back up the current state first (duckctl snapshot save FILE) and repeat with --yes, or use another prefix",
      }),
  });
  await resetTierFileForSnapshot(clusterId, dataDir);
  return last;
}
