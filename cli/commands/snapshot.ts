import { randomBytes } from "node:crypto";
import { rmSync } from "node:fs";
import { open, rename, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";

import { ClusterduckError, messageOf } from "../../common/errors.js";
import { describeIrregularFile } from "../../common/system/irregular-file.js";
import { printData } from "../output/print.js";
import type { DuckctlCommand } from "./command.js";

export function addSnapshotCommands(snapshot: DuckctlCommand): void {
  snapshot
    .command("save")
    .argument("<file>")
    .description("back up the coordinators' state to a file, which is written atomically")
    .sessionAction(async (session, file: string) => {
      await assertValidTarget(file);
      const bytes = await save(session.control.saveSnapshot({}, session.call), file);
      const { io, format } = session;
      if (format === "json" || format === "yaml") {
        printData(io, format, { file, bytes });
        return;
      }
      io.err(`Saved ${bytes} bytes\n`);
      io.out(`${file}\n`);
    });
}

/** Streams the chunks to a temporary file, then renames it atomically. @returns The size in bytes. */
async function save(chunks: AsyncIterable<{ readonly chunk: Uint8Array }>, file: string): Promise<number> {
  const path = `${file}.${randomBytes(4).toString("hex")}.tmp`;
  const fail = (cause: unknown): never => {
    const reason = messageOf(cause).replace(path, () => file);
    throw new ClusterduckError("COMMAND_FAILED", `Cannot write "${file}": ${reason}`, { cause });
  };
  const temporary = await open(path, "wx", 0o600).catch(fail);
  // Delete the temporary file on a signal: it contains passwords, and nightly backups would pile them up.
  const cleanUp = (signal: NodeJS.Signals): void => {
    rmSync(path, { force: true });
    process.kill(process.pid, signal);
  };
  process.once("SIGTERM", cleanUp).once("SIGHUP", cleanUp);
  try {
    let bytes = 0;
    for await (const { chunk } of chunks) {
      await temporary.appendFile(chunk).catch(fail);
      bytes += chunk.length;
    }
    await temporary.sync().catch(fail);
    await assertValidTarget(file);
    await rename(path, file).catch(fail);
    return bytes;
  } finally {
    await Promise.allSettled([temporary.close(), rm(path, { force: true })]);
    process.off("SIGTERM", cleanUp).off("SIGHUP", cleanUp);
  }
}

/** Checks the target first, because the system's errors would name the temporary file instead. */
async function assertValidTarget(file: string): Promise<void> {
  const isFolder = async (path: string): Promise<boolean> => {
    const stats = await stat(path).catch(() => null);
    return stats?.isDirectory() === true;
  };
  if (file.endsWith("/") || (await isFolder(file))) {
    throw new ClusterduckError("INVALID_ARGUMENT", `Cannot write "${file}": it is a directory`, {
      hint: `give a file name, such as ${file.replace(/(?<!\/)\/+$/, "")}/clusterduck.snapshot`,
    });
  }
  const fileKind = describeIrregularFile(file);
  if (fileKind !== null) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `Cannot write "${file}": it is ${fileKind}, which a snapshot would replace`,
      { hint: "give the path of a new or regular file" },
    );
  }
  const folder = dirname(file);
  if (!(await isFolder(folder))) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `Cannot write "${file}": directory "${folder}" does not exist`,
    );
  }
}
