import { Stats } from "node:fs";
import { readFile, realpath, stat } from "node:fs/promises";
import { resolve } from "node:path";

import { runCommand } from "../../common/process/run-command.js";
import type { Validation } from "../file/driver.js";
import { hasCode } from "../file/replace-file.js";
import { describeCommandTimeout, validateTimeoutOf } from "../file/user-command.js";
import type { RefusedServers } from "./refused-servers.js";
import { surroundingsOf } from "./surroundings.js";

/** Thousands of servers may be wrong, each in its own line. */
const OUTPUT_BYTES = 4 * 1024 * 1024;
/** `[/etc/haproxy/haproxy.cfg:12]` */
const HAS_PLACE = /\[[^[\]]+:\d+\]/;
/** Exit code for a configuration without an error and without a listener. */
const NO_LISTENER = 2;

/**
 * Lets HAProxy itself judge a file before it replaces the old one. Runs as our own user, in a process group
 * with a time limit: a configuration can make the parser wait (name resolution) or fail in surprising ways.
 */
export async function validateConfiguration(options: {
  readonly program: string;
  readonly temporaryPath: string;
  /** Where it will stand: the name that people know. */
  readonly path: string;
  readonly extraFiles: readonly string[];
  readonly validateTimeoutMs?: number;
  /** The running HAProxy, as seen over a socket of its own; null: nobody knows. */
  readonly worker: string | null;
  /** Learns which servers are at fault. */
  readonly refused: RefusedServers;
  readonly signal: AbortSignal;
}): Promise<Validation> {
  const { program, temporaryPath, path, extraFiles, worker, refused, signal } = options;
  const surroundings = await surroundingsOf(worker, path);
  const real = await realpath(path).catch(() => path);
  const isPart = extraFiles.length === 0 && surroundings.files.includes(real);
  const files = isPart
    ? surroundings.files.map((file) => (file === real ? temporaryPath : file))
    : [...extraFiles, temporaryPath];
  const problem = await chrootProblem(files, surroundings.folder);
  if (problem !== "") return { kind: "invalid", problem };
  const outcome = await runCommand({
    file: program,
    args: ["-c", ...surroundings.flags, ...files.flatMap((file) => ["-f", file])],
    env: surroundings.environment,
    cwd: surroundings.folder,
    timeoutMs: validateTimeoutOf(options),
    outputBytes: OUTPUT_BYTES,
    signal,
  });
  // Those without a place name the server.
  const own = outcome.output
    .split("\n")
    .filter((line) => line.includes(`[${temporaryPath}:`) || !HAS_PLACE.test(line));
  refused.learn(await readFile(temporaryPath, "utf8").catch(() => ""), own.join("\n"));
  const output = outcome.output.replaceAll(temporaryPath, path);
  switch (outcome.kind) {
    case "exited":
      if (outcome.code === 0) return { kind: "valid", warnings: linesOf(output, "[WARNING]") };
      if (outcome.code === NO_LISTENER) {
        return {
          kind: "invalid",
          problem: `HAProxy cannot start with "${path}": it has no listener; add a frontend with a bind`,
        };
      }
      return { kind: "invalid", problem: refusalOf(program, outcome.code, output) };
    case "notStarted":
      return {
        kind: "invalid",
        problem: `Cannot run "${program}" to validate the configuration: ${outcome.error}; install HAProxy or set "program"`,
      };
    case "timedOut":
      return {
        kind: "invalid",
        problem: `"${program} -c" ${describeCommandTimeout(validateTimeoutOf(options), "validate_timeout")}`,
      };
    case "killed":
      return { kind: "invalid", problem: `"${program} -c" was killed by ${outcome.signal}` };
    case "aborted":
      return { kind: "invalid", problem: "Validation was cancelled" };
  }
}

/** HAProxy's own check passes over a chroot that is not there, and every worker then ends as soon as it begins. */
async function chrootProblem(files: readonly string[], folder: string): Promise<string> {
  for (const file of files) {
    const text = await readFile(file, "utf8").catch(() => "");
    const place = /^[ \t]*chroot[ \t]+"?([^\s"#$]+)"?[ \t]*(?:#.*)?$/m.exec(text)?.[1];
    if (place === undefined) continue;
    const found = await stat(resolve(folder, place)).catch((thrown: unknown) => thrown);
    const isGone = hasCode(found, "ENOENT") || (found instanceof Stats && !found.isDirectory());
    if (isGone)
      return `HAProxy cannot start: chroot "${place}" is not a directory; create it, or correct the chroot line`;
  }
  return "";
}

function linesOf(output: string, level: string): readonly string[] {
  return output
    .split("\n")
    .filter((line) => line.includes(level))
    .map((line) => line.replace(/^\[\w+\]\s*\(\d+\)\s*:\s*(config\s*:\s*)?/, "").trim());
}

/** Without an alert it was not HAProxy that spoke, or not about the configuration. */
function refusalOf(program: string, code: number, output: string): string {
  const summary = summaryOf(output);
  if (summary !== "") return `HAProxy rejected the configuration: ${summary}`;
  const words = output.trim() === "" ? "" : `: ${output.trim().split("\n").slice(-3).join("; ")}`;
  return `"${program} -c" exited with code ${code} without an HAProxy error message${words}; check that "program" points to HAProxy`;
}

/** What HAProxy itself complains of; empty when it does not. */
export function summaryOf(output: string): string {
  const alerts = linesOf(output, "[ALERT]").filter((line) => !/^(Error\(s\)|Fatal errors) found/.test(line));
  return alerts.slice(0, 3).join("; ");
}
