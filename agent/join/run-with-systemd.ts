import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { packageRoot } from "../../common/package-root.js";
import { replaceFile } from "../../common/tls/folder.js";

const UNIT = "duck-agent.service";
const PROGRAM = "/usr/bin/duck-agent";
const TIMEOUT_MS = 120_000;

/** As sd_booted(3) tells it. */
export function isSystemdThere(): boolean {
  return existsSync("/run/systemd/system") && process.getuid?.() === 0;
}

/**
 * Has systemd run the agent, from now on and after every boot. A package has brought the unit; where there is none, ours is
 * put there, with the path of this program.
 * @throws ClusterduckError COMMAND_FAILED with what systemctl says.
 */
export async function runWithSystemd(unitFolder = "/etc/systemd/system"): Promise<void> {
  if (!(await isUnitThere())) {
    const unit = await readFile(join(packageRoot(), "deploy", "systemd", UNIT), "utf8");
    const program = `${process.execPath} ${process.argv[1] ?? PROGRAM}`;
    await replaceFile(join(unitFolder, UNIT), unit.replaceAll(PROGRAM, program), 0o644);
    await systemctl("daemon-reload");
  }
  await systemctl("enable", UNIT);
  // One that runs goes on without a break.
  await systemctl("reload-or-restart", UNIT);
}

async function isUnitThere(): Promise<boolean> {
  try {
    await systemctl("cat", UNIT);
    return true;
  } catch {
    return false;
  }
}

async function systemctl(...args: readonly string[]): Promise<void> {
  try {
    await promisify(execFile)("systemctl", [...args], { timeout: TIMEOUT_MS });
  } catch (cause) {
    throw new ClusterduckError("COMMAND_FAILED", `systemctl ${args.join(" ")} failed: ${messageOf(cause)}`, {
      cause,
      hint: `See the log: journalctl -u ${UNIT}`,
    });
  }
}
