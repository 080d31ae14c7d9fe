import { createHash } from "node:crypto";

import type { Applier, ApplierOptions } from "../applier.js";
import { createFileApplier } from "../file/applier.js";
import { invalid, unknownStatus } from "../file/driver.js";
import { readOriginals } from "../file/disk/originals.js";
import { readOrNull } from "../file/disk/replace-file.js";
import { reloadByProcess } from "../reload-by-process.js";
import { runUserCommand, validateTimeoutOf } from "../file/user-command.js";
import { pathsOf } from "../file/disk/managed-files.js";
import { withModule } from "./module-applier.js";

const UNKNOWN = unknownStatus(
  "notConfigured",
  "clusterduck cannot query the program that reads a template file",
);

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

const SETTINGS = [/^(user|uid)[ \t=:]/im, /^(group|gid)[ \t=:]/im, /^(chroot)[ \t=:]/im];
/** Starts a block whose indented lines configure the process: HAProxy's, Unbound's, or a section of an INI file. */
const PROCESS_BLOCK = /^(global\b|server:|\[)/;

/** Reports the privilege settings of the original file that the template lacks. Its syntax is unknown, so they cannot be added. */
export async function droppedPrivileges(path: string): Promise<readonly string[]> {
  const original = (await readOriginals(path)).at(-1);
  const text = original === undefined ? null : await readOrNull(path);
  if (original === undefined || text === null) return [];
  const [before, after] = [processSettingsOf(original.text), processSettingsOf(text)];
  const dropped = SETTINGS.flatMap((each) => (each.test(after) ? [] : (each.exec(before)?.[1] ?? [])));
  if (dropped.length === 0) return [];
  return [
    `The template for "${path}" lacks ${dropped.join(", ")} of the original file, so the program may run as root; add that to the template, or move "${original.path}" away to accept it`,
  ];
}

/** Omits other nested lines, where `user` or `group` is a label or a login, and removes the indentation. */
function processSettingsOf(text: string): string {
  return text
    .split(/^(?=[^\s#])/m)
    .map((block) => (PROCESS_BLOCK.test(block) || /^[\s#]/.test(block) ? block : block.split("\n", 1)[0]))
    .join("\n")
    .replaceAll(/^[ \t]+/gm, "");
}
