import { randomBytes } from "node:crypto";
import { rmSync } from "node:fs";
import { open, rename, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import type { Command } from "commander";

import { ClusterduckError, messageOf } from "../../common/errors.js";
import { irregularFile } from "../../common/system/irregular-file.js";
import { printData } from "../output/print.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

export function addSnapshotCommands(snapshot: Command, context: CommandContext): void {
  snapshot
    .command("save")
    .argument("<file>")
    .description("back up the coordinators' state to a file, which is written atomically")
    .action((file: string, _options, command: Command) =>
      inSession(context, command, async (session) => {
        await assertWritablePlace(file);
        const bytes = await save(session.control.saveSnapshot({}, session.call), file);
        const { io, format } = session;
        if (format === "json" || format === "yaml") {
          printData(io, format, { file, bytes });
          return;
        }
        io.err(`Saved ${bytes} bytes\n`);
        io.out(`${file}\n`);
      }),
    );
}

/** Writes the chunks as they come, into a draft that takes the file's place when it is whole. @returns how many bytes. */
async function save(chunks: AsyncIterable<{ readonly chunk: Uint8Array }>, file: string): Promise<number> {
  const path = `${file}.${randomBytes(4).toString("hex")}.tmp`;
  const fail = (cause: unknown): never => {
    const why = messageOf(cause).replace(path, () => file);
    throw new ClusterduckError("COMMAND_FAILED", `Cannot write "${file}": ${why}`, { cause });
  };
  const draft = await open(path, "wx", 0o600).catch(fail);
  // It holds passwords, and whoever backs up every night would find more and more of them.
  const leave = (signal: NodeJS.Signals): void => {
    rmSync(path, { force: true });
    process.kill(process.pid, signal);
  };
  process.once("SIGTERM", leave).once("SIGHUP", leave);
  try {
    let bytes = 0;
    for await (const { chunk } of chunks) {
      await draft.appendFile(chunk).catch(fail);
      bytes += chunk.length;
    }
    await draft.sync().catch(fail);
    await assertWritablePlace(file);
    await rename(path, file).catch(fail);
    return bytes;
  } finally {
    await Promise.allSettled([draft.close(), rm(path, { force: true })]);
    process.off("SIGTERM", leave).off("SIGHUP", leave);
  }
}

/** What the system says of these names a file that nobody has heard of. */
async function assertWritablePlace(file: string): Promise<void> {
  const isFolder = async (path: string): Promise<boolean> => {
    const found = await stat(path).catch(() => null);
    return found?.isDirectory() === true;
  };
  if (file.endsWith("/") || (await isFolder(file))) {
    throw new ClusterduckError("INVALID_ARGUMENT", `Cannot write "${file}": it is a directory`, {
      hint: `give a file name, such as ${file.replace(/(?<!\/)\/+$/, "")}/clusterduck.snapshot`,
    });
  }
  const irregular = irregularFile(file);
  if (irregular !== null) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `Cannot write "${file}": it is ${irregular}, which a snapshot would replace`,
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
