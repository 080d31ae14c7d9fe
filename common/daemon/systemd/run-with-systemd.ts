import { execFile } from "node:child_process";
import { realpathSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { ClusterduckError, causedBy, tryOr } from "../../errors.js";
import { packageRoot } from "../../package-root.js";
import { isRootUser } from "../../system/current-user.js";
import { replaceFile } from "../../tls/files.js";
import { hasSystemd } from "./installed-service.js";

const TIMEOUT_MS = 120_000;

/** Whether the host was booted with systemd and this process is root. */
export function canUseSystemd(): boolean {
  return hasSystemd() && isRootUser();
}

/** Runs systemctl and returns its output. @throws ClusterduckError COMMAND_FAILED */
export async function systemctl(args: readonly string[], hint?: string): Promise<string> {
  try {
    return (await promisify(execFile)("systemctl", [...args], { timeout: TIMEOUT_MS })).stdout;
  } catch (cause) {
    throw causedBy(cause, "COMMAND_FAILED", `systemctl ${args.join(" ")} failed`, hint);
  }
}

/** The running program, as the start of a command line in a unit. */
export function unitCommandOf(program: string): string {
  const packaged = `/usr/bin/${program}`;
  if (tryOr(() => realpathSync(packaged), "") === process.execPath) return packaged;
  // systemd expands variables in arguments, but not in the path of the executable.
  const script = (process.argv[1] ?? packaged).replaceAll("$", () => "$$");
  return `${unitArgument(process.execPath)} ${unitArgument(script)}`;
}

/**
 * Starts the program as a systemd service, now and after every boot. If no package has installed the unit, this installs
 * ours, with the path of the running program.
 * @throws ClusterduckError COMMAND_FAILED with the output of systemctl.
 */
export async function runWithSystemd(
  program: "duck-agent" | "duck-coordinator",
  unitFolder = "/etc/systemd/system",
): Promise<void> {
  const unit = `${program}.service`;
  const hint = `See the log: journalctl -u ${unit}`;
  try {
    await systemctl(["cat", unit]);
  } catch {
    const text = (await readUnit(program)).replaceAll(`/usr/bin/${program}`, () => unitCommandOf(program));
    await replaceFile(join(unitFolder, unit), text, 0o644);
    await systemctl(["daemon-reload"], hint);
  }
  await systemctl(["enable", unit], hint);
  // Reloads a running service without interrupting it, and starts a stopped one.
  await systemctl(["reload-or-restart", unit], hint);
}

/** Quotes a path for a unit's command line, where a space separates arguments and `%` starts a specifier. */
export function unitArgument(path: string): string {
  return /^[\w/.@+-]+$/.test(path) ? path : JSON.stringify(path.replaceAll("%", "%%"));
}

/** Reads our unit file. @throws ClusterduckError NOT_FOUND in the single executable, which has no deploy folder. */
async function readUnit(program: string): Promise<string> {
  try {
    return await readFile(join(packageRoot(), "deploy", "systemd", `${program}.service`), "utf8");
  } catch (cause) {
    throw new ClusterduckError("NOT_FOUND", `Cannot start ${program} with systemd: no unit is installed`, {
      cause,
      hint: `Install deploy/systemd/${program}.service, or run: ${program} -d`,
    });
  }
}
