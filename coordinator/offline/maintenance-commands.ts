import { InvalidArgumentError } from "commander";
import type { Command } from "commander";

import { systemClock } from "../../common/async/clock.js";
import type { EtcdConfig } from "../../common/config/schema/store.js";
import type { CommonFlags, DaemonCommands } from "../../common/daemon/command-line.js";
import { configPathOf } from "../../common/daemon/command-line.js";
import { EXIT } from "../../common/exit-code.js";
import { counted } from "../../common/text/plural.js";
import { formatBytes } from "../../common/text/format-bytes.js";
import type { LogPosition } from "../log/replicated-log.js";
import { realDisk } from "../log/storage/disk.js";
import { readSnapshotFile } from "../log/storage/snapshot-file.js";
import { StateMachine } from "../state/machine.js";
import { confirm } from "./confirm.js";
import { readOfflineConfig } from "./offline-config.js";
import { coordinatorIdOf } from "../log/raft-id.js";
import { readNewestMembers } from "../log/storage/read-directory.js";
import { readCommandEntry, skipEntry } from "../replica/skipped-entries.js";
import { replaceMemberHint, RESTORE_HINT } from "../log/storage/recover.js";
import { inspectSnapshot, restoreSnapshot } from "../log/storage/restore-snapshot.js";
import { verifyLog } from "../log/storage/verify.js";
import type { LogReport } from "../log/storage/verify.js";
import { markRestored } from "../triggers/restore-recovery.js";
import { quoteList } from "../state/state.js";
import { resetTierFileForSnapshot, readTierFile } from "../members/tier-file.js";

/** Commands for a stopped coordinator: `log verify`, `log skip`, `snapshot inspect` and `snapshot restore`. */
export function addMaintenanceCommands({ program, io, exit, withCommonFlags }: DaemonCommands): void {
  const log = program.commands.find((command) => command.name() === "log");
  if (log !== undefined) {
    withCommonFlags(log.command("verify"))
      .description("check the replicated log on disk for damage (read-only)")
      .action(async (_flags: CommonFlags, command: Command) => {
        const { dataDir } = readOfflineConfig(configPathOf(command));
        const report = await verifyLog(dataDir);
        const belongsToTier = ((await readTierFile(dataDir))?.clusterId ?? "") !== "";
        io.out(describeLog(report, belongsToTier));
        if (report.damages.length > 0) exit(EXIT.failed);
      });
    withCommonFlags(log.command("skip"))
      .argument("<index>", "entry number, from the error that stopped the coordinator", parseIndex)
      .option("--yes", "do not ask for confirmation")
      .description(
        "skip a log entry that no version can read and that prevents the coordinator from starting",
      )
      .action(async (index: number, flags: CommonFlags & { yes?: true }, command: Command) => {
        const { dataDir } = readOfflineConfig(configPathOf(command));
        const entry = await readCommandEntry(dataDir, index);
        io.out(`Entry ${index} (term ${entry.term}): ${printablePreview(entry.payload)}\n`);
        await confirm({
          expectedInput: String(index),
          warning: `The change in entry ${index} will not be applied on this coordinator. Skip it on every coordinator, or their states will diverge`,
          isConfirmed: flags.yes === true,
          hint: "Start a version that can read the entry. Only if there is none, discard its change: repeat the command with --yes, on every coordinator",
        });
        await skipEntry(dataDir, entry);
        io.out(`Entry ${index} will be skipped when the coordinator starts\n`);
      });
  }

  const snapshot = program.command("snapshot").description("inspect or restore a snapshot file (backup)");
  snapshot
    .command("inspect")
    .alias("verify")
    .argument("<file>")
    .description("verify the checksums of a snapshot file and print its metadata")
    .action(async (file: string) => {
      const header = await inspectSnapshot(file);
      io.out(
        `${JSON.stringify({ file, intact: true, ...header, createdAt: new Date(header.createdAtMs).toISOString() }, null, 2)}\n`,
      );
    });
  withCommonFlags(snapshot.command("restore"))
    .argument("<file>")
    .option("--yes", "do not ask for confirmation")
    .description(
      "restore a stopped coordinator from a snapshot, as the only member, and keep the old log. With etcd, restore the state of all coordinators",
    )
    .action(async (file: string, flags: CommonFlags & { yes?: true }, command: Command) => {
      const { id, dataDir, store } = readOfflineConfig(configPathOf(command));
      if (store !== null) {
        const { index, term } = await restoreFileIntoEtcd(store, file, dataDir, flags.yes === true);
        await markRestored(dataDir);
        io.out(`Restored into etcd up to index ${index} (term ${term})\n`);
        return;
      }
      const { clusterId } = await inspectSnapshot(file);
      await confirmRestore(id, dataDir, flags.yes === true);
      const { last, movedTo } = await restoreSnapshot({
        directory: dataDir,
        snapshotPath: file,
        memberId: id,
        clock: systemClock,
        beforeReplacing: async () => {
          await resetTierFileForSnapshot(clusterId, dataDir);
          await markRestored(dataDir);
        },
      });
      io.err(movedTo === null ? "" : `The old log was moved to ${movedTo}\n`);
      io.out(`Restored up to index ${last.index} (term ${last.term})\n`);
    });
}

function parseIndex(text: string): number {
  const index = Number(text);
  if (Number.isSafeInteger(index) && index > 0) return index;
  throw new InvalidArgumentError("Expected an entry number, 1 or greater.");
}

function printablePreview(payload: Uint8Array): string {
  return Buffer.from(payload.subarray(0, 200))
    .toString("latin1")
    .replaceAll(/[^ -~]/g, "·");
}

/**
 * Requires confirmation if the tier has other members. If they are still running, the restore causes split brain: a
 * second tier with the same ID and a higher term, which the proxies follow.
 */
async function confirmRestore(id: string, directory: string, isConfirmed: boolean): Promise<void> {
  const tier = await readTierSummary(directory);
  if (tier === null || tier.others?.length === 0) return;
  const others = tier.others === null ? "the other coordinators" : quoteList(tier.others);
  await confirm({
    expectedInput: id,
    warning:
      `"${directory}" belongs to coordinator "${id}" of coordinator tier ${tier.clusterId}. After the restore it runs without ${others}: the two sides reject each other, ` +
      "and load balancers follow the restored coordinator. If the others still have a quorum, replace this coordinator instead " +
      `(duckctl coordinators remove ${id}, then add a new one). If they are lost, never start them with their old data again`,
    isConfirmed,
    hint: `Repeat the command with --yes only if you have permanently lost ${others}. If the others still have a quorum, replace this coordinator instead: see docs/how-to/high-availability.md`,
  });
}

/** The tier's ID and its other members (null if the log does not show them). Null if the directory has no tier. */
export async function readTierSummary(
  directory: string,
): Promise<{ readonly clusterId: string; readonly others: readonly string[] | null } | null> {
  const file = await readTierFile(directory);
  if (file === null || file.clusterId === "") return null;
  const { clusterId, coordinatorId } = file;
  const members = await readNewestMembers(directory).catch(() => null);
  const areMembersKnown = members !== null && members.length > 0;
  return {
    clusterId,
    others: areMembersKnown
      ? members.map(({ id }) => coordinatorIdOf(id)).filter((id) => id !== coordinatorId)
      : null,
  };
}

function describeLog(report: LogReport, belongsToTier: boolean): string {
  const lines = [
    `Log in ${report.directory}: coordinator ${report.memberId}, term ${report.term}, last index ${report.last.index}`,
    ...report.segments.map(
      ({ file, entries, firstIndex, lastIndex, usedBytes, end }) =>
        `  ${file}: ${counted(entries, "entry", "entries")}${entries === 0 ? "" : ` (${firstIndex} to ${lastIndex})`}, ${formatBytes(usedBytes)}, ${end}`,
    ),
    ...report.snapshots.map(
      ({ file, last, isIntact }) =>
        `  ${file}: up to index ${last.index}, ${isIntact ? "intact" : "damaged"}`,
    ),
    ...(report.torn === null
      ? []
      : [
          `Torn write at ${report.torn.file}:${report.torn.offset} (never acknowledged; discarded at the next start)`,
        ]),
    ...report.damages.map((damage) => `DAMAGED: ${damage.file} at offset ${damage.offset}: ${damage.found}`),
    report.damages.length === 0 ? "Intact" : belongsToTier ? replaceMemberHint(report) : RESTORE_HINT,
  ];
  return `${lines.join("\n")}\n`;
}

/**
 * Restores a snapshot file into etcd, and assigns `dataDir` to its tier. The snapshot's coordinators remain members.
 * @throws ClusterduckError as `readSnapshotFile`, `restoreIntoEtcd` and `confirm`.
 */
async function restoreFileIntoEtcd(
  etcd: EtcdConfig,
  file: string,
  dataDir: string,
  isConfirmed: boolean,
): Promise<LogPosition> {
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
        hint: "To keep the current state, use another prefix. To replace it, back it up first (duckctl snapshot save FILE) and repeat with --yes",
      }),
  });
  await resetTierFileForSnapshot(clusterId, dataDir);
  return last;
}
