import { closeSync, openSync, readFileSync, readSync, statSync } from "node:fs";
import { isIPv4, isIPv6 } from "node:net";
import { endianness } from "node:os";
import { isDeepStrictEqual } from "node:util";
import ipaddr from "ipaddr.js";
import { tryOr } from "../errors.js";
import type { Address } from "../model/address.js";

/** A listening socket in this network namespace, as listed in /proc/net. */
export type ListenSocket = {
  /** The local address in the kernel's hexadecimal format, or the path of a Unix socket. */
  readonly local: string;
  /** The TCP port, or 0 for a Unix socket. */
  readonly port: number;
  readonly inode: string;
  /** The user who created the socket. The kernel lists it only for TCP. */
  readonly uid?: number;
};

const LISTEN_STATE = "0A";
const HEADING = "  sl ";
const ACCEPTS_CONNECTIONS = 0x1_00_00;
const CHUNK_BYTES = 16_384;

/** All listening TCP sockets, and optionally Unix sockets. Empty if /proc is unavailable. */
export function readListeners(withUnix: boolean): readonly ListenSocket[] {
  const listeners = [...readTcp("/proc/self/net/tcp"), ...readTcp("/proc/self/net/tcp6")];
  return withUnix ? [...listeners, ...readUnix()] : listeners;
}

/** Reads the listening sockets. The kernel lists them first, so reading stops before the connections. */
function readTcp(path: string): readonly ListenSocket[] {
  const file = tryOr(() => openSync(path, "r"), null);
  if (file === null) return [];
  try {
    const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
    const listeners: ListenSocket[] = [];
    let rest = "";
    for (;;) {
      const length = readSync(file, chunk, 0, CHUNK_BYTES, null);
      const parsed = parseTcpListeners(rest + chunk.toString("latin1", 0, length));
      for (const listener of parsed.listeners) listeners.push(listener);
      if (length === 0 || parsed.isComplete) return listeners;
      rest = parsed.rest;
    }
  } catch {
    return [];
  } finally {
    closeSync(file);
  }
}

/** Parses part of /proc/net/tcp from a line start. `isComplete`: no listeners follow. `rest`: a partial last line. */
export function parseTcpListeners(text: string): {
  readonly listeners: readonly ListenSocket[];
  readonly isComplete: boolean;
  readonly rest: string;
} {
  const listeners: ListenSocket[] = [];
  const lines = text.split("\n");
  const rest = lines.pop() ?? "";
  for (const line of lines) {
    if (line.startsWith(HEADING)) continue;
    const [, local = "", , state, , , , uid, , inode = ""] = line.trim().split(/\s+/, 10);
    if (state !== LISTEN_STATE) return { listeners, isComplete: true, rest: "" };
    const colon = local.lastIndexOf(":");
    listeners.push({
      local: local.slice(0, colon),
      port: Number.parseInt(local.slice(colon + 1), 16),
      inode,
      uid: Number(uid),
    });
  }
  return { listeners, isComplete: false, rest };
}

function readUnix(): readonly ListenSocket[] {
  return parseUnixListeners(tryOr(() => readFileSync("/proc/self/net/unix", "latin1"), ""));
}

/** The ID of the user who owns a socket, or -1 if it is unknown. */
export function socketOwnerOf({ uid, local }: ListenSocket): number {
  return uid ?? tryOr(() => statSync(local).uid, -1);
}

export function parseUnixListeners(text: string): readonly ListenSocket[] {
  return text.split("\n").flatMap((line) => {
    const [, , , flags = "", , , inode = "", path] = line.trim().split(/\s+/);
    const isListening = (Number.parseInt(flags, 16) & ACCEPTS_CONNECTIONS) !== 0;
    return path !== undefined && isListening ? [{ local: path, port: 0, inode }] : [];
  });
}

/** Identifies the listening sockets that would accept a connection to an address. */
export type ListenerMatch = { readonly port: number; readonly locals: ReadonlySet<string> };

/** Most nodes of a host have the same IP addresses, so their matches share one set. */
let lastLocals: ReadonlySet<string> = new Set();

/** Matches sockets bound to one of `ips` or to a wildcard that covers it. Null if none of `ips` is valid. */
export function listenerMatchOf(address: Address, ips: readonly string[]): ListenerMatch | null {
  if (address.kind === "unix") return { port: 0, locals: new Set([address.path]) };
  const locals = ips.flatMap((ip) => {
    if (isIPv4(ip)) return [kernelHex(ip), kernelHex("0.0.0.0"), kernelHex(`::ffff:${ip}`), kernelHex("::")];
    return isIPv6(ip) ? [kernelHex(ip), kernelHex("::")] : [];
  });
  if (!isDeepStrictEqual(lastLocals, new Set(locals))) lastLocals = new Set(locals);
  return locals.length === 0 ? null : { port: address.port, locals: lastLocals };
}

export function matchesListener(listener: ListenSocket, match: ListenerMatch): boolean {
  return listener.port === match.port && match.locals.has(listener.local);
}

/** The kernel prints addresses as 32-bit words in its own byte order. */
function kernelHex(ip: string): string {
  const bytes = Buffer.from(ipaddr.parse(ip.replace(/%.*/, "")).toByteArray());
  return (endianness() === "LE" ? bytes.swap32() : bytes).toString("hex").toUpperCase();
}
