/** Finds programs on this machine and in the cache. */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, realpathSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";

import { PROGRAMS, commandsOf } from "./table.mjs";

/** @import { ProgramName } from "./table.mjs" */

export const CACHE = fileURLToPath(new URL("../../node_modules/.cache", import.meta.url));
/** Has a link or a launcher for each command that is installed in the cache. */
export const CACHE_BIN = join(CACHE, "bin");

/**
 * Detects installations that lack something that the tests use.
 * @type {Partial<Record<ProgramName, (path: string) => boolean>>}
 */
const IS_SUITABLE = {
  "valkey-server": (path) => outputOf(path, "--version").includes(" v=9."),
  nginx: (path) => {
    const build = outputOf(path, "-V");
    const modules = /--modules-path=(\S+)/.exec(build)?.[1] ?? "";
    return /--with-stream\s/.test(build) || existsSync(join(modules, "ngx_stream_module.so"));
  },
  // Debian's Patroni accepts the client library of any one store.
  patroni: () =>
    !existsSync("/usr/lib/python3/dist-packages/patroni") ||
    existsSync("/usr/lib/python3/dist-packages/etcd"),
};

/**
 * Returns `env` with a PATH that includes the cache and the sbin folders.
 * @param {NodeJS.ProcessEnv} env
 * @returns {NodeJS.ProcessEnv & { PATH: string }}
 */
export function programEnvironment(env) {
  const inherited = (env["PATH"] ?? "/usr/bin:/bin").split(delimiter);
  const folders = [CACHE_BIN, ...inherited, "/usr/local/sbin", "/usr/sbin", "/sbin"];
  return { ...env, PATH: [...new Set(folders)].join(delimiter) };
}

/** The path of the program's first command, or null if the program is missing or unsuitable. @param {ProgramName} name */
export function findProgram(name) {
  const paths = commandsOf(name).map((command) => findCommand([command, ...(PROGRAMS[name].aliases ?? [])]));
  const [path = null] = paths;
  if (path === null || paths.includes(null)) return null;
  return path.startsWith(CACHE_BIN) || (IS_SUITABLE[name]?.(realpathSync(path)) ?? true) ? path : null;
}

/** The path of the first of these commands that exists, or null. @param {readonly string[]} commands */
export function findCommand(
  commands,
  folders = [...programEnvironment(process.env).PATH.split(delimiter), ...postgresFolders("/")],
) {
  return (
    commands.flatMap((command) => folders.map((folder) => join(folder, command))).find(existsSync) ?? null
  );
}

/** Debian keeps PostgreSQL off the PATH. The newest version comes first. @param {string} root */
export function postgresFolders(root) {
  const versions = join(root, "usr/lib/postgresql");
  return (existsSync(versions) ? readdirSync(versions) : [])
    .sort((left, right) => Number(right) - Number(left))
    .map((version) => join(versions, version, "bin"));
}

export function hasApt() {
  return findCommand(["apt-get"]) !== null && findCommand(["dpkg-deb"]) !== null;
}

/** @param {string} path @param {string} flag */
function outputOf(path, flag) {
  const { stdout, stderr } = spawnSync(path, [flag], { encoding: "utf8" });
  return `${stdout}${stderr}`;
}
