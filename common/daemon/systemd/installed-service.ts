/** How a daemon is installed on this host, so that advice names a command that works here, and for this user. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { DEFAULT_CONFIG_PATH } from "../../config/defaults.js";
import { tryOr } from "../../errors.js";
import { isRootUser } from "../../system/current-user.js";
import { shellArg } from "../../text/shell-quote.js";

const UNIT_FOLDERS = ["/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

/** Whether the host was booted with systemd. Source: sd_booted(3). */
export function hasSystemd(): boolean {
  return existsSync("/run/systemd/system");
}

/** Whether a systemd unit runs the program with this configuration file. */
export function isSystemdService(program: string, file: string): boolean {
  return (
    resolve(file) === DEFAULT_CONFIG_PATH &&
    hasSystemd() &&
    UNIT_FOLDERS.some((folder) => existsSync(`${folder}/${program}.service`))
  );
}

/** The main process of a unit. Null if it does not run. */
export function mainPidOf(unit: string): number | null {
  const args = ["show", "--value", "--property=MainPID", unit];
  return (
    Number(tryOr(() => execFileSync("systemctl", args, { encoding: "utf8", stdio: "pipe" }), "")) || null
  );
}

/** A command that needs root, as the current user would type it. */
export function asRoot(command: string): string {
  return isRootUser() ? command : `sudo ${command}`;
}

/** The command that starts a daemon with this configuration file. */
export function startCommandOf(program: string, file: string): string {
  return isSystemdService(program, file)
    ? asRoot(`systemctl start ${program}`)
    : `${program} -d -c ${shellArg(file)}`;
}
