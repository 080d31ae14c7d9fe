/** Carries out one order: saves a fenced server's dataset, or shows that no file is needed. */
import { mkdir, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { messageOf } from "../../../common/errors.js";
import type {
  BackupOutcome,
  BackupProgress,
  DatasetComparison,
  DatasetOrder,
} from "../../../common/model/redis/backup.js";
import { numberOf } from "../../../common/redis/info-text.js";
import { isHangUp } from "../../../common/redis/resp/connection-error.js";
import { datasetId, parseStatus } from "../../../common/redis/status.js";
import { BackupFile } from "./backup-file.js";
import { findBackup, publishBackup, syncBackupFolder } from "./backup-folder.js";
import { BinaryConnection } from "./binary-connection.js";
import { measureDifference } from "./compare-datasets.js";
import { exportDataset } from "./export-dataset.js";

export type BackupTask = {
  readonly order: DatasetOrder;
  readonly checks: readonly CheckConfig[];
  /** The path of the unfinished file, in the cluster's folder. */
  readonly partial: string;
};

type Run = BackupTask & { readonly onProgress: (progress: BackupProgress) => void };

const PROGRESS_EVERY_MS = 500;
/** Fencing closes all client connections twice: by the agent, then by the leader. */
const RECONNECTS_MAX = 2;

/** Never rejects. */
export async function runBackup(run: Run): Promise<BackupOutcome> {
  const { comparison, filesMax, kind } = run.order;
  const steps = filesMax > 0 ? [(server: BinaryConnection) => save(run, server)] : [];
  if (comparison !== null) {
    steps.push((server) => compare(run, comparison, server));
    // A replaced primary rarely equals its successor, so the successor is read only if no file can be saved.
    if (kind === "precaution" || comparison.discardBytesMax > 0) steps.reverse();
  }
  const reasons = new Set<string>();
  for (const step of steps) {
    for (let reconnects = 0; ; reconnects++) {
      try {
        return await BinaryConnection.use(run.order.node.addr, run.checks, step);
      } catch (thrown) {
        if (isHangUp(thrown) && reconnects < RECONNECTS_MAX) continue;
        reasons.add(messageOf(thrown));
        break;
      }
    }
  }
  return { phase: "failed", message: [...reasons].join("; ") };
}

async function save(run: Run, server: BinaryConnection): Promise<BackupOutcome> {
  const folder = dirname(run.partial);
  await assertUnchanged(run, server);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const path = (await findBackup(folder, run.order)) ?? (await writeBackup(run, server));
  await syncBackupFolder(folder);
  return { phase: "saved", path, bytes: (await stat(path)).size };
}

async function writeBackup(run: Run, server: BinaryConnection): Promise<string> {
  const file = new BackupFile(run.partial, run.order.fileBytesMax);
  try {
    await exportDataset(server, file, trackProgress(run, server, file).onKeys);
    await assertUnchanged(run, server);
    return await publishBackup(run.partial, run.order);
  } finally {
    file.close();
    await rm(run.partial, { force: true });
  }
}

async function compare(
  run: Run,
  comparison: DatasetComparison,
  fenced: BinaryConnection,
): Promise<BackupOutcome> {
  const { primary: addr, runId, discardBytesMax } = comparison;
  await assertUnchanged(run, fenced);
  const memoryBytes = numberOf(await fenced.info(), "used_memory") ?? Infinity;
  if (memoryBytes <= discardBytesMax) return { phase: "unneeded", bytes: memoryBytes };
  return BinaryConnection.use(addr, run.checks, async (primary) => {
    if (parseStatus(await primary.info()).runId !== runId)
      throw new Error(`the process at ${addr} is not the primary`);
    const progress = trackProgress(run, fenced, null);
    const bytes = await measureDifference({ fenced, primary }, discardBytesMax, progress.onKeys);
    // A key that only the primary has may be a deletion that the former primary acknowledged.
    const mustBeEqual = run.order.kind === "diverged" && discardBytesMax === 0;
    if (bytes > discardBytesMax || (mustBeEqual && parseStatus(await primary.info()).keys > progress.keys()))
      throw new Error(
        `it differs from the primary's by more than failover_policy.max_discard (${discardBytesMax} bytes)`,
      );
    await assertUnchanged(run, fenced);
    return { phase: "unneeded", bytes };
  });
}

/** Counts keys, reports them regularly, and ends the work early if the dataset changes. */
function trackProgress(run: Run, server: BinaryConnection, file: BackupFile | null) {
  let [keys, reportedMs] = [0, 0];
  const report = (): void => {
    reportedMs = performance.now();
    run.onProgress({ phase: file === null ? "comparing" : "saving", keys, bytes: file?.bytes ?? 0 });
  };
  const onKeys = async (count: number): Promise<void> => {
    keys += count;
    if (performance.now() - reportedMs < PROGRESS_EVERY_MS) return;
    report();
    await assertUnchanged(run, server);
  };
  report();
  return { onKeys, keys: () => keys };
}

async function assertUnchanged({ order }: Run, server: BinaryConnection): Promise<void> {
  const status = parseStatus(await server.info());
  if (status.role !== "fenced" || datasetId(status) !== order.datasetId)
    throw new Error("the server's role or dataset changed during the backup");
}
