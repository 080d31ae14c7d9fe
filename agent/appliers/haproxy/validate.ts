import { Stats } from "node:fs";
import { realpath, stat } from "node:fs/promises";
import { resolve } from "node:path";

import { runCommand } from "../../../common/process/run-command.js";
import { hasCode } from "../../../common/errors.js";
import { readOrEmpty } from "../../../common/system/read-or-empty.js";
import { haproxyWords } from "../../../common/text/haproxy-quote.js";
import { invalid, type Validation } from "../file/driver.js";
import { interruptedValidation, outputSuffix, validateTimeoutOf } from "../file/user-command.js";
import type { RejectedServers } from "./rejected-servers.js";
import { readLaunchContext } from "./launch-context.js";

/** Large, because each of thousands of servers may get its own error line. */
const OUTPUT_BYTES = 4 * 1024 * 1024;
/** The file and line in an alert, such as `[/etc/haproxy/haproxy.cfg:12]`. */
const LOCATION = /\[[^[\]]+:\d+\]/;
/** Exit code for a configuration without an error and without a listener. */
const NO_LISTENER = 2;

/**
 * Validates a staged file with `haproxy -c`. It runs as this process's user, in a process group with a timeout, because
 * a configuration can make the parser block (on name resolution) or fail unpredictably.
 */
export async function validateHaproxyConfig(options: {
  readonly program: string;
  readonly temporaryPath: string;
  /** The final path, which is shown in messages. */
  readonly path: string;
  readonly extraFiles: readonly string[];
  readonly validateTimeoutMs?: number;
  /** The running worker as reported by the runtime API. Null if unknown. */
  readonly worker: string | null;
  /** Receives the servers that the validator rejects. */
  readonly rejected?: RejectedServers;
  readonly signal: AbortSignal;
}): Promise<Validation> {
  const { program, temporaryPath, path, extraFiles, worker, rejected, signal } = options;
  const launch = await readLaunchContext(worker, path);
  const realPath = await realpath(path).catch(() => path);
  const isLoadedFile = extraFiles.length === 0 && launch.files.includes(realPath);
  const files = isLoadedFile
    ? launch.files.map((file) => (file === realPath ? temporaryPath : file))
    : [...extraFiles, temporaryPath];
  const problem = await chrootProblem(files, launch.folder);
  if (problem !== "") return invalid(problem);
  const outcome = await runCommand({
    file: program,
    args: ["-c", ...launch.flags, ...files.flatMap((file) => ["-f", file])],
    env: launch.environment,
    cwd: launch.folder,
    timeoutMs: validateTimeoutOf(options),
    outputBytes: OUTPUT_BYTES,
    signal,
  });
  // Drop alerts about other files. Those without a location identify the server by name.
  const relevant = outcome.output
    .split("\n")
    .filter((line) => line.includes(`[${temporaryPath}:`) || !LOCATION.test(line));
  // Some alerts are not fatal.
  if (outcome.kind === "exited" && outcome.code !== 0) {
    const running = worker === null ? "" : await readOrEmpty(path);
    rejected?.recordAlerts(await readOrEmpty(temporaryPath), relevant.join("\n"), running);
  }
  const output = outcome.output.replaceAll(temporaryPath, () => path);
  switch (outcome.kind) {
    case "exited":
      if (outcome.code === 0) return { kind: "valid", warnings: linesOf(output, "[WARNING]") };
      if (outcome.code === NO_LISTENER)
        return invalid(`HAProxy cannot start with "${path}": it has no listener; add a frontend with a bind`);
      return invalid(describeFailure(program, outcome.code, output));
    case "notStarted":
      return invalid(
        `Cannot run "${program}" to validate the configuration: ${outcome.error}; install HAProxy or set "program"`,
      );
    default:
      return interruptedValidation(`${program} -c`, outcome, validateTimeoutOf(options));
  }
}

/** Returns an error if the chroot is missing. `haproxy -c` accepts that, but every worker would exit at startup. */
async function chrootProblem(files: readonly string[], folder: string): Promise<string> {
  for (const file of files) {
    const text = await readOrEmpty(file);
    const [, chroot] = haproxyWords(/^[ \t]*chroot[ \t].*/m.exec(text)?.[0] ?? "");
    // Only HAProxy can evaluate variables and conditionals.
    if (chroot === undefined || chroot.includes("$") || /^[ \t]*\.if\s/m.test(text)) continue;
    const stats = await stat(resolve(folder, chroot)).catch((thrown: unknown) => thrown);
    const isMissing = hasCode(stats, "ENOENT") || (stats instanceof Stats && !stats.isDirectory());
    if (isMissing)
      return `HAProxy cannot start: chroot "${chroot}" is not a directory; create it, or correct the chroot line`;
  }
  return "";
}

function linesOf(output: string, level: string): readonly string[] {
  return output
    .split("\n")
    .filter((line) => line.includes(level))
    .map((line) => line.replace(/^\[\w+\]\s*\(\d+\)\s*:\s*(config\s*:\s*)?/, "").trim());
}

/** Describes a failed validation. Without an alert, the program is not HAProxy or the configuration is not at fault. */
function describeFailure(program: string, code: number, output: string): string {
  const summary = summarizeAlerts(output);
  if (summary !== "") return `HAProxy rejected the configuration: ${summary}`;
  return `"${program} -c" exited with code ${code} without an HAProxy error message${outputSuffix(output)}; check that "program" points to HAProxy`;
}

/** The first three alerts in HAProxy's output, or empty. */
export function summarizeAlerts(output: string): string {
  const alerts = linesOf(output, "[ALERT]").filter((line) => !/^(Error\(s\)|Fatal errors) found/.test(line));
  return alerts.slice(0, 3).join("; ");
}
