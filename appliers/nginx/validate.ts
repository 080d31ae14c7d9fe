import { readFile, realpath } from "node:fs/promises";

import type { ProxyTargetConfig } from "../../common/config/model.js";
import { runCommand } from "../../common/process/run-command.js";
import type { Validation } from "../file/driver.js";
import { describeCommandTimeout, validateTimeoutOf } from "../file/user-command.js";
import { isNginxMainFile } from "./host-lines.js";
import { nginxPrefixOf } from "./process-link.js";

/** `-T` prints the whole configuration. */
const OUTPUT_BYTES = 64 * 1024 * 1024;

type Target = Pick<ProxyTargetConfig, "program" | "path" | "extraFiles" | "reload" | "validateTimeoutMs">;

/** Validates a staged main file with `nginx -t`. An include file passes, because it cannot be validated alone. */
export async function validateStagedFile(
  target: Target,
  temporaryPath: string,
  signal: AbortSignal,
): Promise<Validation> {
  const { path } = target;
  if (!isNginxMainFile(await readFile(temporaryPath, "utf8"))) return { kind: "valid", warnings: [] };
  const { validation } = await runNginx(target, ["-t", "-c", temporaryPath], signal);
  if (validation.kind === "valid") {
    return {
      ...validation,
      warnings: validation.warnings.map((text) => text.replaceAll(temporaryPath, path)),
    };
  }
  return { ...validation, problem: validation.problem.replaceAll(temporaryPath, path) };
}

/**
 * Runs `nginx -T` after an include file was replaced and before the reload, to validate the whole configuration and
 * check that it includes the file. Skips a main file, which `validateStagedFile` has covered.
 */
export async function validateIncludedFile(target: Target): Promise<Validation> {
  const { path, extraFiles } = target;
  if (isNginxMainFile(await readFile(path, "utf8"))) return { kind: "valid", warnings: [] };
  const [main] = extraFiles;
  const { validation, output } = await runNginx(target, ["-T", ...(main === undefined ? [] : ["-c", main])]);
  if (validation.kind === "invalid") return validation;
  const files = [...output.matchAll(/^# configuration file (.*):$/gm)].map(([, file = ""]) => file);
  const real = await realpath(path);
  for (const file of files) if ((await realpath(file).catch(() => "")) === real) return validation;
  const problem = `nginx does not include "${path}"; add "include ${path};" to ${main ?? files[0] ?? "nginx.conf"}, or set "extra_files" to the main configuration file that nginx uses`;
  return { kind: "invalid", problem };
}

async function runNginx(
  target: Target,
  args: readonly string[],
  signal?: AbortSignal,
): Promise<{ readonly validation: Validation; readonly output: string }> {
  const { program } = target;
  const prefix = await nginxPrefixOf(target);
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
        return invalid(`nginx rejected the configuration: ${reasons.slice(0, 3).map(withHint).join("; ")}`);
      const lastLines = outcome.output.trim().split("\n").slice(-3).join("; ");
      return invalid(
        `"${program} ${args[0]}" exited with code ${outcome.code} without an nginx error message${lastLines === "" ? "" : `: ${lastLines}`}; check that "program" points to nginx`,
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

/** Deduplicates, because nginx writes each message to stderr and to its log, which may also be stderr. */
function messagesOf(output: string, level: "warn" | "emerg"): readonly string[] {
  const lines = output.matchAll(
    new RegExp(`^(?:nginx: |[0-9/]+ [0-9:]+ )\\[${level}\\] (?:\\d+#\\d+: )?(.*)$`, "gm"),
  );
  return [...new Set([...lines].map(([, text = ""]) => text))];
}

function withHint(message: string): string {
  if (message.startsWith('unknown directive "stream"'))
    return `${message}; install the nginx stream module (Debian: libnginx-mod-stream)`;
  if (message.includes("(13: Permission denied)"))
    return `${message}; clusterduck's user lacks permission to validate this configuration, so set "program" to a script that runs nginx with sudo`;
  if (message.startsWith("SSL_CTX_load_verify_locations("))
    return `${message}; for nodes with "ssl", set "ca_file" to a CA file on nginx's host`;
  return message;
}
