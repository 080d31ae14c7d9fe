/**
 * Without TLS nobody can tell who is at the other end of a port, not even on loopback. So whoever may control a
 * program meets it at a unix socket, which has an owner and permissions. It is found through the port: whoever is told
 * `127.0.0.1:7400` takes the socket of that port where there is one that it may open.
 */
import { accessSync, chmodSync, constants, lstatSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { ClusterduckError, messageOf } from "../errors.js";
import { formatAddress } from "../model/address.js";
import type { Address } from "../model/address.js";
import { isLoopbackHost } from "./loopback.js";
import { isOfOtherNamespace, namespaceNumber } from "./socket-namespace.js";
import { userName } from "./user-name.js";

/** Of programs that root or the system starts. */
const SYSTEM_FOLDER = process.platform === "darwin" ? "/var/run/clusterduck" : "/run/clusterduck";

/** Not XDG_RUNTIME_DIR: that one goes when its user logs out, and a daemon stays. */
function userFolder(user: number | string = process.getuid?.() ?? "user"): string {
  return `/tmp/clusterduck-${user}`;
}

/** For whoever came by the port and wanted more than to look. */
export function socketHint(): string {
  const user = userName();
  return `Run duckctl as the coordinator's user (sudo -u ${user} duckctl …), use an access token (duckctl access create NAME), or connect over TLS`;
}

/**
 * Where the socket for a port is to be made, in a folder in which nobody else can put anything: the first of these that
 * nobody answers at. @throws ClusterduckError LISTEN_FAILED
 */
export function socketPathsFor(listen: { readonly host: string; readonly port: number }): readonly string[] {
  if (process.getuid?.() === 0) make(SYSTEM_FOLDER, 0o755);
  const folder = isOurs(SYSTEM_FOLDER) ? SYSTEM_FOLDER : ownFolder();
  return socketNames(listen).map((name) => join(folder, name));
}

/** A folder of this user's, in which nobody else can put anything. @throws ClusterduckError LISTEN_FAILED */
export function ownFolder(): string {
  const folder = userFolder();
  // Others may pass, for the group of a socket; each file has its own permissions.
  const problem = make(folder, 0o711);
  if (problem === null && isOurs(folder)) return folder;
  throw new ClusterduckError(
    "LISTEN_FAILED",
    `Cannot use ${folder}: ${problem ?? "it belongs to another user, or other users can write to it"}`,
    {
      hint: `Remove ${folder}, or create ${SYSTEM_FOLDER} and make the user that runs this program its owner`,
    },
  );
}

/** The socket to take instead of a loopback address; null: there is none, or it is not for this user. */
export function socketInsteadOf(address: Address): string | null {
  if (address.kind === "unix" || process.platform === "win32" || !isLoopbackHost(address.host)) return null;
  const own = userFolder();
  const names = socketNames(address);
  const pathsIn = (folder: string): readonly string[] => names.map((name) => join(folder, name));
  const isTheir = (path: string): boolean => mayOpen(path) && isListening(path) && !isOfOtherNamespace(path);
  const near = [...(isOurs(own) ? [own] : []), SYSTEM_FOLDER].flatMap(pathsIn).find(isTheir);
  return near ?? othersFolders(address.port, names).flatMap(pathsIn).find(isTheir) ?? null;
}

/**
 * Folders of other users who listen on that very port: anybody could make a socket with its number, and wait there for
 * somebody's words.
 */
function othersFolders(port: number, names: readonly string[]): readonly string[] {
  const sockets = readKernel("/proc/self/net/unix");
  const users = [...sockets.matchAll(/ \/tmp\/clusterduck-(\d+)\/(\S+)$/gm)]
    .filter(([, , name = ""]) => names.includes(name))
    .map(([, user]) => Number(user));
  if (users.length === 0) return [];
  const listeners = [...`${readKernel("/proc/net/tcp")}${readKernel("/proc/net/tcp6")}`.matchAll(LISTENER)]
    .filter(([, local = ""]) => Number.parseInt(local, 16) === port)
    .map(([, , user]) => Number(user));
  return users
    .filter((user) => listeners.includes(user) && isOwnedBy(userFolder(user), user))
    .map((user) => userFolder(user));
}

/** The port and the user of those that listen. Source: proc_net_tcp in Linux's documentation. */
const LISTENER = /^[ \t]*\d+: [0-9A-F]+:([0-9A-F]{4}) \S+ 0A \S+ \S+ \S+\s+(\d+) /gm;

/**
 * Several loopback addresses may have the same port, and each is another place. So is the same one in another network
 * namespace, which may share our folders: whoever comes second there has a name with its own.
 */
function socketNames({ host, port }: { readonly host: string; readonly port: number }): readonly string[] {
  const isOther = isLoopbackHost(host) && host !== "127.0.0.1" && host !== "localhost";
  const place = isOther ? formatAddress({ kind: "tcp", host, port }) : String(port);
  const namespace = namespaceNumber();
  return [`${place}.sock`, ...(namespace === null ? [] : [`${place}.${namespace}.sock`])];
}

/** Null: it is there. */
function make(folder: string, mode: number): string | null {
  try {
    if (mkdirSync(folder, { recursive: true, mode }) !== undefined) chmodSync(folder, mode);
    return null;
  } catch (thrown) {
    return messageOf(thrown);
  }
}

/** A folder itself, no link to one, that nobody else can write to. */
function isOurs(folder: string): boolean {
  return isOwnedBy(folder, process.getuid?.());
}

function isOwnedBy(folder: string, user: number | undefined): boolean {
  const found = lstatSync(folder, { throwIfNoEntry: false });
  return found?.isDirectory() === true && found.uid === user && (found.mode & 0o022) === 0;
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
  const sockets = readKernel("/proc/self/net/unix");
  const isListener = (row: string): boolean =>
    row.endsWith(` ${path}`) && row.split(" ")[3] === LISTENING_FLAGS;
  return sockets === "" || sockets.split("\n").some(isListener);
}

const LISTENING_FLAGS = "00010000";

/** Empty where the system has no such table. */
function readKernel(table: string): string {
  try {
    return readFileSync(table, "latin1");
  } catch {
    return "";
  }
}
