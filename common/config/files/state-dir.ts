import { accessSync, constants } from "node:fs";
import { isAbsolute, join, resolve } from "node:path";
import { homeDirectory, isRootUser } from "../../system/current-user.js";
import type { Environment } from "../yaml/expand.js";

/** The agent's saved state, in its state directory. */
export const AGENT_STATE_FILE = "assignment.json";

/**
 * A daemon's default state directory: `systemDir` for root and for users who can write to it (for example through
 * systemd's StateDirectory), otherwise a directory in the user's home.
 */
export function defaultStateDir(systemDir: string, name: string, env: Environment): string {
  return isRootUser() || isWritable(systemDir) ? systemDir : userStateDir(name, env);
}

/** Follows the XDG Base Directory specification, which ignores a relative `XDG_STATE_HOME`. */
export function userStateDir(name: string, env: Environment): string {
  const stateHome = env["XDG_STATE_HOME"] ?? "";
  const base = isAbsolute(stateHome) ? stateHome : join(homeDirectory(env), ".local", "state");
  return join(base, "clusterduck", name);
}

export function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** @param dir An agent's `state_dir` or a coordinator's `data_dir`. */
export function backupRoot(dir: string): string {
  return resolve(dir, "redis-backups");
}
