import { createHash } from "node:crypto";

import type { Applier, ApplierOptions } from "../applier.js";
import { createFileApplier } from "../file/applier.js";
import { invalid, type RuntimeStatus } from "../file/driver.js";
import { reloadByProcess } from "../reload-by-process.js";
import { runUserCommand, validateTimeoutOf } from "../file/user-command.js";
import { pathsOf } from "../file/managed-files.js";
import { droppedPrivileges } from "./dropped-privileges.js";
import { withModule } from "./module-applier.js";

const UNKNOWN: RuntimeStatus = {
  kind: "unknown",
  problem: "clusterduck cannot query the program that reads a template file",
  reason: "notConfigured",
};

/** Manages a file for any program. The user's commands validate and reload it; exit code 0 means success. */
export function createTemplateApplier(options: ApplierOptions): Applier {
  const { reload, check, files, module } = options.target;
  const applier = createFileApplier(
    {
      kind: "template",
      // The program that reads the file may run as any user.
      newFileMode: 0o644,
      link: {
        inspect: async () => UNKNOWN,
        reconcile: async () => UNKNOWN,
        worker: async () => null,
      },
      read: (text) => ({ servers: [], structure: createHash("sha256").update(text).digest("hex") }),
      forHost: (text) => text,
      asRendered: (text) => text,
      withServers: null,
      validate: async (path, signal) => {
        if (check === "") return { kind: "valid", warnings: [] };
        const failure = await runUserCommand({
          command: check,
          env: { [files === undefined ? "FILE" : "FILES"]: path },
          timeoutMs: validateTimeoutOf(options.target),
          setting: "validate_timeout",
          signal,
        });
        if (failure === "") return { kind: "valid", warnings: [] };
        return invalid(`The new file was rejected: check command "${check}" ${failure}`);
      },
      endpoints: () => [],
      traffic: null,
      faultChecks: pathsOf(options.target).map((path) => () => droppedPrivileges(path)),
      reload: async (context) => {
        if (reload.kind === "master") return { kind: "skipped" };
        const outcome = await reloadByProcess("template", reload, context);
        return outcome.kind === "reloaded" ? { kind: "reloaded", isVerified: true } : outcome;
      },
    },
    options,
  );
  return module === undefined ? applier : withModule(applier, module, options);
}
