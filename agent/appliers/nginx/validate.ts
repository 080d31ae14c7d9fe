import { readFile, realpath } from "node:fs/promises";

import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import { runCommand, type CommandOutcome } from "../../../common/process/run-command.js";
import { invalid, type Validation } from "../file/driver.js";
import { interruptedValidation, outputSuffix, validateTimeoutOf } from "../file/user-command.js";
import { isNginxMainFile } from "./host-lines.js";
import { findNginxPrefix } from "./process-link.js";

/** Large, because `nginx -T` prints the whole configuration. */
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
  const validation = toValidation(target, "-t", await runNginx(target, ["-t", "-c", temporaryPath], signal));
  const withFinalPath = (message: string): string => message.replaceAll(temporaryPath, path);
  if (validation.kind === "invalid") return { ...validation, problem: withFinalPath(validation.problem) };
  return { kind: "valid", warnings: validation.warnings.map(withFinalPath) };
}

/**
 * Runs `nginx -T` after an include file was replaced and before the reload, to validate the whole configuration and
 * check that it includes the file. Skips a main file, which `validateStagedFile` has covered.
 */
export async function validateIncludedFile(target: Target): Promise<Validation> {
  const { path, extraFiles } = target;
  if (isNginxMainFile(await readFile(path, "utf8"))) return { kind: "valid", warnings: [] };
  const [main] = extraFiles;
  const outcome = await runNginx(target, ["-T", ...(main === undefined ? [] : ["-c", main])]);
  const validation = toValidation(target, "-T", outcome);
  if (validation.kind === "invalid") return validation;
  const files = [...outcome.output.matchAll(/^# configuration file (.*):$/gm)].map(([, file = ""]) => file);
  const real = await realpath(path);
  for (const file of files) if ((await realpath(file).catch(() => "")) === real) return validation;
  const problem = `nginx does not include "${path}"; add "include ${path};" to ${main ?? files[0] ?? "nginx.conf"}, or set "extra_files" to the main configuration file that nginx uses`;
  return invalid(problem);
}

async function runNginx(target: Target, args: string[], signal?: AbortSignal): Promise<CommandOutcome> {
  const prefix = await findNginxPrefix(target);
  return runCommand({
    file: target.program,
    args: prefix === null ? args : ["-p", prefix, ...args],
    env: process.env,
    timeoutMs: validateTimeoutOf(target),
    outputBytes: OUTPUT_BYTES,
    signal,
  });
}

function toValidation(target: Target, flag: "-t" | "-T", outcome: CommandOutcome): Validation {
  const { program } = target;
  switch (outcome.kind) {
    case "exited": {
      if (outcome.code === 0) return { kind: "valid", warnings: messagesOf(outcome.output, "warn") };
      const reasons = messagesOf(outcome.output, "emerg");
      if (reasons.length > 0)
        return invalid(`nginx rejected the configuration: ${reasons.slice(0, 3).map(withHint).join("; ")}`);
      return invalid(
        `"${program} ${flag}" exited with code ${outcome.code} without an nginx error message${outputSuffix(outcome.output)}; check that "program" points to nginx`,
      );
    }
    case "notStarted":
      return invalid(
        `Cannot run "${program}" to validate the configuration: ${outcome.error}; install nginx or set "program"`,
      );
    default:
      return interruptedValidation(`${program} ${flag}`, outcome, validateTimeoutOf(target));
  }
}

/** Extracts the messages of one level, without duplicates: nginx also writes each to its log, which may be stderr. */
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
