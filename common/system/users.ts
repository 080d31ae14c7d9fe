/** Runs programs as another user. */
import { execFile } from "node:child_process";
import { realpathSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { promisify } from "node:util";

import { ClusterduckError, tryOr } from "../errors.js";
import type { ProcessEnvironment } from "./inherited-environment.js";

export type UserAccount = { readonly name: string; readonly uid: number; readonly gid: number };

const DIRECTORY_TIMEOUT_MS = 5_000;

/**
 * Finds an account by name or number, in /etc/passwd or a directory service such as LDAP.
 * @throws ClusterduckError NOT_FOUND when there is no such account.
 */
export async function lookUpUser(nameOrUid: string): Promise<UserAccount> {
  const find = (text: string): string[] | undefined =>
    text
      .split("\n")
      .map((line) => line.split(":"))
      .find(([name, , uid]) => name === nameOrUid || uid === nameOrUid);
  const [name, , uid, gid] =
    find(await readFile("/etc/passwd", "utf8")) ?? find(await queryDirectory(nameOrUid)) ?? [];
  if (name === undefined || !Number.isInteger(Number(uid)) || !Number.isInteger(Number(gid))) {
    throw new ClusterduckError(
      "NOT_FOUND",
      `Cannot run as user ${JSON.stringify(nameOrUid)}: no such account`,
    );
  }
  return { name, uid: Number(uid), gid: Number(gid) };
}

function queryDirectory(nameOrUid: string): Promise<string> {
  return promisify(execFile)("getent", ["passwd", "--", nameOrUid], { timeout: DIRECTORY_TIMEOUT_MS }).then(
    ({ stdout }) => stdout,
    () => "",
  );
}

type Launch = { readonly file: string; readonly args: readonly string[]; readonly env: ProcessEnvironment };

/** These make a program load files that the other user may control, so setpriv must not get them as root. */
const LOADER_VARIABLE = /^(LD_|GCONV_PATH$|LOCPATH$|NLSPATH$)/;

/**
 * What to spawn so that a command runs as `user`. The `uid` option of `spawn` drops all supplementary groups, so it is
 * only the fallback. setpriv replaces itself with the command, which keeps the PID and the open files.
 */
export function launchAs(
  user: UserAccount | undefined,
  { file, args, env }: Launch,
): Launch & { readonly uid?: number; readonly gid?: number } {
  if (user === undefined || (user.uid === process.getuid?.() && user.gid === process.getgid?.()))
    return { file, args, env };
  // BusyBox has a setpriv that cannot change the user.
  const setpriv = ["/usr/bin/setpriv", "/bin/setpriv"].find((path) =>
    tryOr(() => realpathSync(path).endsWith("/setpriv"), false),
  );
  if (setpriv === undefined) return { file, args, env, uid: user.uid, gid: user.gid };
  const variables = Object.entries(env).filter(([, value]) => value !== undefined);
  const deferred = variables.filter(([name]) => LOADER_VARIABLE.test(name)).map((pair) => pair.join("="));
  const command = [...(deferred.length === 0 ? [] : ["/usr/bin/env", ...deferred]), file, ...args];
  return {
    file: setpriv,
    args: [`--reuid=${user.name}`, `--regid=${user.gid}`, "--init-groups", "--", ...command],
    env: Object.fromEntries(variables.filter(([name]) => !LOADER_VARIABLE.test(name))),
  };
}

/** Whether a process from `launchAs` exited before the command started. */
export function isLaunchFailure(exitCode: number | null, output: string): boolean {
  return (exitCode === 126 || exitCode === 127) && /^(setpriv|\/usr\/bin\/env): /.test(output);
}
