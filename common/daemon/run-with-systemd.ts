import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { ClusterduckError, causedBy } from "../errors.js";
import { packageRoot } from "../package-root.js";
import { isRootUser } from "../system/current-user.js";
import { replaceFile } from "../tls/files.js";

const TIMEOUT_MS = 120_000;

/** Whether the host was booted with systemd (see sd_booted(3)) and this process is root. */
export function canUseSystemd(): boolean {
  return existsSync("/run/systemd/system") && isRootUser();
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
  const systemctl = async (...args: readonly string[]): Promise<void> => {
    try {
      await promisify(execFile)("systemctl", [...args], { timeout: TIMEOUT_MS });
    } catch (cause) {
      const hint = `See the log: journalctl -u ${unit}`;
      throw causedBy(cause, "COMMAND_FAILED", `systemctl ${args.join(" ")} failed`, hint);
    }
  };
  try {
    await systemctl("cat", unit);
  } catch {
    const packaged = `/usr/bin/${program}`;
    // systemd expands variables in arguments, but not in the path of the executable.
    const script = (process.argv[1] ?? packaged).replaceAll("$", () => "$$");
    const command = `${unitArgument(process.execPath)} ${unitArgument(script)}`;
    const text = (await readUnit(program)).replaceAll(packaged, () => command);
    await replaceFile(join(unitFolder, unit), text, 0o644);
    await systemctl("daemon-reload");
  }
  await systemctl("enable", unit);
  // Reloads a running service without interrupting it, and starts a stopped one.
  await systemctl("reload-or-restart", unit);
}

/** Quotes a path for a unit's command line, where a space separates arguments and `%` starts a specifier. */
function unitArgument(path: string): string {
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
