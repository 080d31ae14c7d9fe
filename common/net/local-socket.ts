/**
 * Control socket paths. Without TLS a port cannot identify its callers, so privileged calls use a Unix socket, which
 * has file permissions. A client that is given `127.0.0.1:7400` uses that port's socket if it can open it.
 */
import { accessSync, chmodSync, constants, lstatSync, mkdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { ClusterduckError, messageOf } from "../errors.js";
import { formatAddress } from "../model/address.js";
import type { Address } from "../model/address.js";
import { isRootUser, processUserName } from "../system/current-user.js";
import { readProcFile } from "../system/read-or-empty.js";
import { isLoopbackHost } from "./loopback.js";
import { isOfOtherNamespace, namespaceNumber } from "./socket-namespace.js";

/** The socket directory of programs that root or systemd starts. */
const SYSTEM_FOLDER = process.platform === "darwin" ? "/var/run/clusterduck" : "/run/clusterduck";

/** A user's socket directory. Not XDG_RUNTIME_DIR, which is removed at logout while the daemon keeps running. */
function userFolder(user: number | string = process.getuid?.() ?? "user"): string {
  return `/tmp/clusterduck-${user}`;
}

/** The hint for an unauthenticated caller at the plaintext port whose request needs more permissions. */
export function socketHint(): string {
  const user = processUserName();
  return `Run duckctl as the coordinator's user (sudo -u ${user} duckctl …), use an access token (duckctl access create NAME), or connect over TLS`;
}

/** Creates the socket directory and returns a port's candidate paths. @throws ClusterduckError LISTEN_FAILED */
export function socketPathsFor(listen: { readonly host: string; readonly port: number }): readonly string[] {
  if (isRootUser()) makeFolder(SYSTEM_FOLDER, 0o755);
  const folder = isPrivate(SYSTEM_FOLDER) ? SYSTEM_FOLDER : ensurePrivateFolder();
  return socketNames(listen).map((name) => join(folder, name));
}

/** Creates a directory that only this user can write to. @throws ClusterduckError LISTEN_FAILED */
export function ensurePrivateFolder(): string {
  const folder = userFolder();
  // Others may traverse it, so that a socket's group can reach the socket.
  const problem = makeFolder(folder, 0o711);
  if (problem === null && isPrivate(folder)) return folder;
  throw new ClusterduckError(
    "LISTEN_FAILED",
    `Cannot use ${folder}: ${problem ?? "it belongs to another user, or other users can write to it"}`,
    {
      hint: `Remove ${folder}, or create ${SYSTEM_FOLDER} and make the user that runs this program its owner`,
    },
  );
}

/** The control socket for a loopback address, or null if there is none that this user can open. */
export function findControlSocket(address: Address): string | null {
  if (address.kind === "unix" || process.platform === "win32" || !isLoopbackHost(address.host)) return null;
  const names = socketNames(address);
  const pathsIn = (folder: string): readonly string[] => names.map((name) => join(folder, name));
  const isUsable = (path: string): boolean => mayOpen(path) && isListening(path) && !isOfOtherNamespace(path);
  const preferred = trustedSocketPaths(address).find(isUsable);
  return preferred ?? otherUsersFolders(address.port, names).flatMap(pathsIn).find(isUsable) ?? null;
}

/** The paths that a port's socket can have in this user's directory and in the system's. */
export function trustedSocketPaths(listen: {
  readonly host: string;
  readonly port: number;
}): readonly string[] {
  const own = userFolder();
  const folders = [...(isPrivate(own) ? [own] : []), SYSTEM_FOLDER];
  return folders.flatMap((folder) => socketNames(listen).map((name) => join(folder, name)));
}

/**
 * The socket directories of other users, but only of those who listen on the port. Otherwise any user could create a
 * socket with that name and intercept requests.
 */
function otherUsersFolders(port: number, names: readonly string[]): readonly string[] {
  const sockets = readProcFile("self/net/unix");
  const users = [...sockets.matchAll(/ \/tmp\/clusterduck-(\d+)\/(\S+)$/gm)]
    .filter(([, , name = ""]) => names.includes(name))
    .map(([, user]) => Number(user));
  if (users.length === 0) return [];
  const listeners = [...`${readProcFile("net/tcp")}${readProcFile("net/tcp6")}`.matchAll(LISTENER)]
    .filter(([, local = ""]) => Number.parseInt(local, 16) === port)
    .map(([, , user]) => Number(user));
  return users
    .filter((user) => listeners.includes(user) && isOwnedBy(userFolder(user), user))
    .map((user) => userFolder(user));
}

/** Captures the port and uid of listening sockets. Source: proc_net_tcp in Linux's documentation. */
const LISTENER = /^[ \t]*\d+: [0-9A-F]+:([0-9A-F]{4}) \S+ 0A \S+ \S+ \S+\s+(\d+) /gm;

/**
 * The file names of a port's socket. They include the host for loopback addresses other than 127.0.0.1, which can have
 * the same port. The second name is for a listener in another network namespace that shares the directory.
 */
function socketNames({ host, port }: { readonly host: string; readonly port: number }): readonly string[] {
  const isOtherLoopback = isLoopbackHost(host) && host !== "127.0.0.1" && host !== "localhost";
  const baseName = isOtherLoopback ? formatAddress({ kind: "tcp", host, port }) : String(port);
  const namespace = namespaceNumber();
  return [`${baseName}.sock`, ...(namespace === null ? [] : [`${baseName}.${namespace}.sock`])];
}

/** Creates the directory if it is missing. Returns the error message, or null on success. */
function makeFolder(folder: string, mode: number): string | null {
  try {
    if (mkdirSync(folder, { recursive: true, mode }) !== undefined) chmodSync(folder, mode);
    return null;
  } catch (thrown) {
    return messageOf(thrown);
  }
}

/** Whether it is a real directory, not a symlink, that only this user can write to. */
function isPrivate(folder: string): boolean {
  return isOwnedBy(folder, process.getuid?.());
}

function isOwnedBy(folder: string, user: number | undefined): boolean {
  const stats = lstatSync(folder, { throwIfNoEntry: false });
  return stats?.isDirectory() === true && stats.uid === user && (stats.mode & 0o022) === 0;
}

function mayOpen(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return statSync(path).isSocket();
  } catch {
    return false;
  }
}

/**
 * Whether a program in this network namespace listens at the path. Linux also lists the path for every connection that
 * was made to it from here, wherever the listener is, so only a row with the listening flag counts. On other systems,
 * connecting shows whether the socket is stale.
 */
function isListening(path: string): boolean {
  const sockets = readProcFile("self/net/unix");
  const isListener = (row: string): boolean =>
    row.endsWith(` ${path}`) && row.split(" ")[3] === LISTENING_FLAGS;
  return sockets === "" || sockets.split("\n").some(isListener);
}

const LISTENING_FLAGS = "00010000";
