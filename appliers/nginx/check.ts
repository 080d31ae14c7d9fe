import { readFile, realpath } from "node:fs/promises";

import type { ProxyTargetConfig } from "../../common/config/model.js";
import { runCommand } from "../../common/process/run-command.js";
import type { Validation } from "../file/driver.js";
import { describeCommandTimeout, validateTimeoutOf } from "../file/user-command.js";
import { isWhole } from "./host-lines.js";
import { prefixOf } from "./process-link.js";

/** `-T` prints the whole configuration. */
const OUTPUT_BYTES = 64 * 1024 * 1024;

type Target = Pick<ProxyTargetConfig, "program" | "path" | "extraFiles" | "reload" | "validateTimeoutMs">;

/** Lets nginx judge a whole file before it replaces the old one. A part of one says nothing without the rest. */
export async function checkAlone(
  target: Target,
  temporaryPath: string,
  signal: AbortSignal,
): Promise<Validation> {
  const { path } = target;
  if (!isWhole(await readFile(temporaryPath, "utf8"))) return { kind: "valid", warnings: [] };
  const { validation } = await check(target, ["-t", "-c", temporaryPath], signal);
  if (validation.kind === "valid") {
    return {
      ...validation,
      warnings: validation.warnings.map((text) => text.replaceAll(temporaryPath, path)),
    };
  }
  return { ...validation, problem: validation.problem.replaceAll(temporaryPath, path) };
}

/**
 * Lets nginx judge its whole configuration where a part of it was replaced, before it is told to read it; and looks
 * whether it reads that part at all. A whole file of ours has been judged already.
 */
export async function checkInPlace(target: Target): Promise<Validation> {
  const { path, extraFiles } = target;
  if (isWhole(await readFile(path, "utf8"))) return { kind: "valid", warnings: [] };
  const [main] = extraFiles;
  const { validation, output } = await check(target, ["-T", ...(main === undefined ? [] : ["-c", main])]);
  if (validation.kind === "invalid") return validation;
  const files = [...output.matchAll(/^# configuration file (.*):$/gm)].map(([, file = ""]) => file);
  const real = await realpath(path);
  for (const file of files) if ((await realpath(file).catch(() => "")) === real) return validation;
  const problem = `nginx does not include "${path}"; add "include ${path};" to ${main ?? files[0] ?? "nginx.conf"}, or set "extra_files" to the main configuration file that nginx uses`;
  return { kind: "invalid", problem };
}

async function check(
  target: Target,
  args: readonly string[],
  signal?: AbortSignal,
): Promise<{ readonly validation: Validation; readonly output: string }> {
  const { program } = target;
  const prefix = await prefixOf(target);
  const outcome = await runCommand({
    file: program,
    args: prefix === null ? args : ["-p", prefix, ...args],
    env: Object.fromEntries(
      Object.entries(process.env).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
    ),
    timeoutMs: validateTimeoutOf(target),
    outputBytes: OUTPUT_BYTES,
    ...(signal === undefined ? {} : { signal }),
  });
  const invalid = (problem: string) =>
    ({ validation: { kind: "invalid", problem }, output: outcome.output }) as const;
  switch (outcome.kind) {
    case "exited": {
      if (outcome.code === 0)
        return {
          validation: { kind: "valid", warnings: messagesOf(outcome.output, "warn") },
          output: outcome.output,
        };
      const reasons = messagesOf(outcome.output, "emerg");
      if (reasons.length > 0)
        return invalid(`nginx rejected the configuration: ${reasons.slice(0, 3).map(withHelp).join("; ")}`);
      const words = outcome.output.trim().split("\n").slice(-3).join("; ");
      return invalid(
        `"${program} ${args[0]}" exited with code ${outcome.code} without an nginx error message${words === "" ? "" : `: ${words}`}; check that "program" points to nginx`,
      );
    }
    case "notStarted":
      return invalid(
        `Cannot run "${program}" to validate the configuration: ${outcome.error}; install nginx or set "program"`,
      );
    case "timedOut":
      return invalid(
        `"${program} ${args[0]}" ${describeCommandTimeout(validateTimeoutOf(target), "validate_timeout")}`,
      );
    case "killed":
      return invalid(`"${program} ${args[0]}" was killed by ${outcome.signal}`);
    case "aborted":
      return invalid("Validation was cancelled");
  }
}

/** nginx says the same on its standard error and in its log, which may be that too. */
function messagesOf(output: string, level: "warn" | "emerg"): readonly string[] {
  const lines = output.matchAll(
    new RegExp(`^(?:nginx: |[0-9/]+ [0-9:]+ )\\[${level}\\] (?:\\d+#\\d+: )?(.*)$`, "gm"),
  );
  return [...new Set([...lines].map(([, text = ""]) => text))];
}

/** What helps against messages that do not say it. */
function withHelp(message: string): string {
  if (message.startsWith('unknown directive "stream"'))
    return `${message}; install the nginx stream module (Debian: libnginx-mod-stream)`;
  if (message.includes("(13: Permission denied)"))
    return `${message}; clusterduck's user lacks permission to validate this configuration, so set "program" to a script that runs nginx with sudo`;
  if (message.startsWith("SSL_CTX_load_verify_locations("))
    return `${message}; for nodes with "ssl", set "ca_file" to a CA file on nginx's host`;
  return message;
}
