import { createHash } from "node:crypto";

import type { Applier, ApplierOptions } from "../applier.js";
import { createFileApplier } from "../file/applier.js";
import type { RuntimeStatus, Validation } from "../file/driver.js";
import { reloadByProcess } from "../reload-by-process.js";
import { runUserCommand, validateTimeoutOf } from "../file/user-command.js";
import { writtenByModule } from "./written-by-module.js";

const UNSEEN: RuntimeStatus = {
  kind: "unknown",
  problem: "clusterduck cannot query the program that reads a template file",
  why: "notConfigured",
};

/** Keeps a file for any program: the user's commands judge it and make the program take it, and exit code 0 is success. */
export function createTemplateApplier(options: ApplierOptions): Applier {
  const { reload, check, files, module } = options.target;
  const variable = files === undefined ? "FILE" : "FILES";
  const applier = createFileApplier(
    {
      kind: "template",
      // The program that reads the file may run as any user.
      newFileMode: 0o644,
      link: { inspect: async () => UNSEEN, reconcile: async () => UNSEEN, worker: async () => null },
      read: (text) => ({ servers: [], structure: createHash("sha256").update(text).digest("hex") }),
      forHost: (text) => text,
      asRendered: (text) => text,
      withServers: null,
      validate: (path, signal) =>
        judge(check, { [variable]: path }, validateTimeoutOf(options.target), signal),
      endpoints: () => [],
      traffic: null,
      reload: async (context) => {
        if (reload.kind === "master") return { kind: "skipped" };
        const outcome = await reloadByProcess("template", reload, context);
        return outcome.kind === "reloaded" ? { kind: "reloaded", isProven: true } : outcome;
      },
    },
    options,
  );
  return module === undefined ? applier : writtenByModule(applier, module, options);
}

async function judge(
  check: string,
  where: Readonly<Record<string, string>>,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<Validation> {
  if (check === "") return { kind: "valid", warnings: [] };
  const complaint = await runUserCommand({
    command: check,
    env: where,
    timeoutMs,
    setting: "validate_timeout",
    signal,
  });
  return complaint === ""
    ? { kind: "valid", warnings: [] }
    : { kind: "invalid", problem: `The new file was rejected: check command "${check}" ${complaint}` };
}
