import { InvalidArgumentError } from "commander";
import type { Command } from "commander";

import { systemClock } from "../../common/clock.js";
import { readFileConfig } from "../../common/config/load.js";
import type { CommonFlags, DaemonCommands } from "../../common/daemon/command-line.js";
import { configOf } from "../../common/daemon/command-line.js";
import { EXIT } from "../../common/exit-code.js";
import { bringIntoEtcd } from "./bring-into-etcd.js";
import { confirm } from "./confirm.js";
import { readNewestMembers } from "../log/storage/read-directory.js";
import { readCommandEntry, skipEntry } from "../log/replica/skipped-entries.js";
import { replaceMember, RESTORE } from "../log/storage/recover.js";
import { inspectSnapshot, restoreSnapshot } from "../log/storage/restore-snapshot.js";
import { verifyLog } from "../log/storage/verify.js";
import type { LogReport } from "../log/storage/verify.js";
import { listed } from "../state/state.js";
import { beginTierOf, readTierFile } from "../members/tier-file.js";

/** Commands for a coordinator that is stopped: look at its log, look at snapshots, begin again from one. */
export function addMaintenanceCommands({ program, io, exit, withFile }: DaemonCommands): void {
  const log = program.commands.find((command) => command.name() === "log");
  if (log !== undefined) {
    withFile(log.command("verify"))
      .description("read every byte of the replicated log and say whether it is intact; changes nothing")
      .action(async (_flags: CommonFlags, command: Command) => {
        const { dataDir } = readFileConfig(configOf(command)).coordinator;
        const report = await verifyLog(dataDir);
        const isOfTier = ((await readTierFile(dataDir))?.clusterId ?? "") !== "";
        io.out(describeLog(report, isOfTier));
        if (report.damages.length > 0) exit(EXIT.failed);
      });
    withFile(log.command("skip"))
      .argument("<index>", "of the entry, as the coordinator's last message has it", readIndex)
      .option("--yes", "do it without asking")
      .description("leave out an entry that keeps the coordinator from starting, as no version can read it")
      .action(async (index: number, flags: CommonFlags & { yes?: true }, command: Command) => {
        const { dataDir } = readFileConfig(configOf(command)).coordinator;
        const entry = await readCommandEntry(dataDir, index);
        io.out(`Entry ${index} (term ${entry.term}): ${firstWords(entry.payload)}\n`);
        await confirm({
          answer: String(index),
          stake: `What entry ${index} was to change will not have happened here. Leave it out on every coordinator of the tier, or their states differ`,
          isAgreed: flags.yes === true,
          hint: "Repeat it with --yes, on every coordinator of the tier",
        });
        await skipEntry(dataDir, entry);
        io.out(`Entry ${index} is left out from the next start on\n`);
      });
  }

  const snapshot = program
    .command("snapshot")
    .description("look at a snapshot file, or begin again from one");
  snapshot
    .command("inspect")
    .alias("verify")
    .argument("<file>")
    .description("check every checksum and print what the snapshot holds")
    .action(async (file: string) => {
      const header = await inspectSnapshot(file);
      io.out(
        `${JSON.stringify({ file, intact: true, ...header, createdAt: new Date(header.createdAtMs).toISOString() }, null, 2)}\n`,
      );
    });
  withFile(snapshot.command("restore"))
    .argument("<file>")
    .option("--yes", "do it without asking")
    .description(
      "make the stopped coordinator begin with this snapshot, alone; the old log is kept beside it. With its state in etcd: all of the tier",
    )
    .action(async (file: string, flags: CommonFlags & { yes?: true }, command: Command) => {
      const { id, dataDir, store } = readFileConfig(configOf(command)).coordinator;
      if (store !== null) {
        const { index, term } = await bringIntoEtcd({
          etcd: store,
          file,
          dataDir,
          isAgreed: flags.yes === true,
        });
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
        beforeReplacing: () => beginTierOf(clusterId, dataDir),
      });
      io.err(movedTo === null ? "" : `The old log is kept in ${movedTo}\n`);
      io.out(`Restored up to index ${last.index} (term ${last.term})\n`);
    });
}

function readIndex(text: string): number {
  const index = Number(text);
  if (Number.isSafeInteger(index) && index > 0) return index;
  throw new InvalidArgumentError("Expected the number of an entry, from 1 on.");
}

/** Of a command, as far as it can be shown. */
function firstWords(payload: Uint8Array): string {
  return Buffer.from(payload.subarray(0, 200))
    .toString("latin1")
    .replaceAll(/[^ -~]/g, "·");
}

/**
 * Beside a tier that goes on, the restored one would be a second tier under the same name, which proxies obey.
 * @throws ClusterduckError as `confirm`.
 */
async function confirmRestore(id: string, directory: string, isAgreed: boolean): Promise<void> {
  const tier = await tierIn(directory);
  if (tier === null || tier.others?.length === 0) return;
  const others = tier.others === null ? "the other coordinators" : listed(tier.others);
  await confirm({
    answer: id,
    stake:
      `"${directory}" is that of coordinator "${id}" of tier ${tier.clusterId}. Restored, it begins anew without ${others}: they refuse it, ` +
      "it refuses them, and proxies follow it rather than them. While a majority of them works, replace this one instead " +
      `(duckctl coordinators remove ${id}, then add another); when they are lost, they may never come back as they were`,
    isAgreed,
    hint: `Only when ${others} are lost for good: repeat it with --yes. While a majority of them works, replace this one: docs/how-to/high-availability.md`,
  });
}

/** Null: of none. `others` null: it cannot be told who they are. */
async function tierIn(
  directory: string,
): Promise<{ readonly clusterId: string; readonly others: readonly string[] | null } | null> {
  const file = await readTierFile(directory);
  if (file === null || file.clusterId === "") return null;
  const { clusterId, coordinatorId } = file;
  const members = await readNewestMembers(directory).catch(() => null);
  const isTold = members !== null && members.length > 0;
  return {
    clusterId,
    others: isTold ? members.map(({ id }) => id).filter((id) => id !== coordinatorId) : null,
  };
}

function describeLog(report: LogReport, isOfTier: boolean): string {
  const lines = [
    `Log in ${report.directory}: member ${report.memberId}, term ${report.term}, last index ${report.last.index}`,
    ...report.segments.map(
      ({ file, entries, firstIndex, lastIndex, usedBytes, end }) =>
        `  ${file}: ${entries} entries${entries === 0 ? "" : ` (${firstIndex} to ${lastIndex})`}, ${usedBytes} bytes, ${end}`,
    ),
    ...report.snapshots.map(
      ({ file, last, isIntact }) => `  ${file}: up to ${last.index}, ${isIntact ? "intact" : "damaged"}`,
    ),
    ...(report.torn === null
      ? []
      : [
          `Torn write at ${report.torn.file}:${report.torn.offset} (never acknowledged; the next start cuts it off)`,
        ]),
    ...report.damages.map((damage) => `DAMAGED: ${damage.file} at offset ${damage.offset}: ${damage.found}`),
    report.damages.length === 0 ? "Intact" : isOfTier ? replaceMember(report) : RESTORE,
  ];
  return `${lines.join("\n")}\n`;
}
