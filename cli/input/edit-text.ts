import { spawn } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { readConfigText } from "../../common/config/files/read-file.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { CliIo } from "../io.js";

/**
 * Opens `before` in $VISUAL or $EDITOR and passes the result to `save`. If `save` throws, the edited file is kept and
 * its path is printed, so that no work is lost.
 * @throws ClusterduckError COMMAND_FAILED if no editor is set, or if it fails.
 */
export async function editText(
  io: CliIo,
  before: string,
  save: (text: string) => Promise<void>,
): Promise<void> {
  const editor = io.env["VISUAL"] ?? io.env["EDITOR"];
  if (editor === undefined || editor === "") {
    throw new ClusterduckError("COMMAND_FAILED", "Cannot edit: neither VISUAL nor EDITOR is set", {
      hint: "EDITOR=vi duckctl config edit",
    });
  }
  const folder = await mkdtemp(join(tmpdir(), "duckctl-"));
  const file = join(folder, "clusterduck.yaml");
  await writeFile(file, before, { mode: 0o600 });
  await runEditor(editor, file);
  try {
    const after = readConfigText(file);
    if (after === before.replace(/^\ufeff/, "")) io.err("Nothing was changed\n");
    else await save(after);
  } catch (thrown) {
    io.err(`Your edits are saved in ${file}\n`);
    throw thrown;
  }
  await rm(folder, { recursive: true });
}

/** The variable may hold arguments (`code --wait`), so a shell splits it, as git does. */
function runEditor(editor: string, file: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = spawn("/bin/sh", ["-c", `${editor} "$1"`, "sh", file], { stdio: "inherit" });
    child.once("error", (cause) => reject(editorError(editor, messageOf(cause), cause)));
    child.once("exit", (code) => {
      if (code === 0) resolve();
      else reject(editorError(editor, `exit code ${code ?? "none"}`));
    });
  });
}

function editorError(editor: string, reason: string, cause?: unknown): ClusterduckError {
  return new ClusterduckError("COMMAND_FAILED", `Editor ${JSON.stringify(editor)} failed: ${reason}`, {
    cause,
  });
}
