import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { systemClock, type Clock } from "../../common/async/clock.js";
import { parseAddress, type Address } from "../../common/model/address.js";
import { isLocalHost, readLocalHosts } from "./local-hosts.js";
import {
  matchesListener,
  listenerMatchOf,
  readListeners,
  type ListenSocket,
  type ListenerMatch,
} from "./proc-net.js";
import { findSocketHolders, hasExited, type ProcessIdentity } from "./proc-pid.js";
import type { ProcessEvidence, ProcessWatcher } from "./process-evidence.js";

export type ProcessWatcherOptions = {
  readonly clock?: Clock;
  /** Minimum time between two scans of all processes. */
  readonly scanGapMs?: number;
  /** How often all addresses are scanned again without a trigger. */
  readonly refreshMs?: number;
};
export const PROCESS_WATCHER_DEFAULTS = { scanGapMs: 1_000, refreshMs: 300_000 };

type WatchedAddress = {
  readonly address: Address;
  /** Null if the address is remote or has not been scanned yet. */
  match: ListenerMatch | null;
  /** Empty if no process is known to serve the address. */
  servers: readonly ProcessIdentity[];
};

/**
 * Detects process exits through /proc. An infrequent background scan finds the processes of all addresses. A query then
 * reads only the listening sockets and one line per process. Without privileges, only processes of the same user are
 * visible, and others give no evidence.
 */
export function createProcessWatcher(options: ProcessWatcherOptions = {}): ProcessWatcher {
  return new ProcWatcher(options);
}

class ProcWatcher implements ProcessWatcher {
  readonly #clock: Clock;
  readonly #scanGapMs: number;
  readonly #refreshMs: number;
  readonly #watched = new Map<string, WatchedAddress>();
  readonly #toScan = new Set<string>();
  readonly #stop = new AbortController();
  /** Listening sockets by port, cached for one tick. */
  #listeners: ReadonlyMap<number, readonly ListenSocket[]> | null = null;
  #isScanning = false;
  #scannedMs = -Infinity;
  #cancelTimer: (() => void) | null = null;

  constructor(options: ProcessWatcherOptions) {
    this.#clock = options.clock ?? systemClock;
    this.#scanGapMs = options.scanGapMs ?? PROCESS_WATCHER_DEFAULTS.scanGapMs;
    this.#refreshMs = options.refreshMs ?? PROCESS_WATCHER_DEFAULTS.refreshMs;
  }

  watch(addresses: readonly string[]): void {
    const wanted = new Set(addresses);
    for (const addr of this.#watched.keys()) if (!wanted.has(addr)) this.#watched.delete(addr);
    for (const addr of wanted) {
      if (this.#watched.has(addr)) continue;
      this.#watched.set(addr, { address: parseAddress(addr), match: null, servers: [] });
      this.#toScan.add(addr);
    }
    this.#scheduleScan();
  }

  relearn(address: string): void {
    const watched = this.#watched.get(address);
    if (watched === undefined) return;
    this.#toScan.add(address);
    this.#scheduleScan();
  }

  evidence(address: string): { readonly state: ProcessEvidence; readonly detail: string } {
    const watched = this.#watched.get(address);
    if (watched === undefined || watched.match === null)
      return { state: "unknown", detail: "not on this host" };
    if (watched.servers.length === 0) return { state: "unknown", detail: "the server process is unknown" };
    const alive = watched.servers.find((server) => !hasExited(server));
    if (alive !== undefined) return { state: "running", detail: `process ${alive.pid} is running` };
    const { match } = watched;
    const pids = watched.servers.map(({ pid }) => pid).join(", ");
    if (this.#listenersOf(match).length > 0) {
      this.relearn(address);
      return { state: "running", detail: `process ${pids} exited, and another process is listening` };
    }
    return { state: "exited", detail: `process ${pids} exited, and nothing is listening` };
  }

  close(): void {
    this.#stop.abort();
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.#watched.clear();
  }

  #listenersOf(match: ListenerMatch): readonly ListenSocket[] {
    return (this.#listenersByPort().get(match.port) ?? []).filter((listener) =>
      matchesListener(listener, match),
    );
  }

  /** Reads once per tick, so that a hundred services that die together cost one read. */
  #listenersByPort(): ReadonlyMap<number, readonly ListenSocket[]> {
    if (this.#listeners === null) {
      const hasUnix = [...this.#watched.values()].some(({ address }) => address.kind === "unix");
      this.#listeners = byPort(readListeners(hasUnix));
      setImmediate(() => (this.#listeners = null));
    }
    return this.#listeners;
  }

  #scheduleScan(): void {
    if (this.#isScanning || this.#stop.signal.aborted || this.#watched.size === 0) return;
    const waitMs = this.#toScan.size > 0 ? this.#scanGapMs : this.#refreshMs;
    const dueMs = Math.max(0, this.#scannedMs + waitMs - this.#clock.monotonicMs());
    this.#cancelTimer?.();
    this.#cancelTimer = this.#clock.after(dueMs, () => void this.#scan());
  }

  async #scan(): Promise<void> {
    this.#cancelTimer = null;
    this.#isScanning = true;
    const isRefresh = this.#toScan.size === 0;
    const wanted = [...(isRefresh ? this.#watched.keys() : this.#toScan)];
    this.#toScan.clear();
    try {
      await this.#findServers(wanted);
    } finally {
      this.#isScanning = false;
      this.#scannedMs = this.#clock.monotonicMs();
      this.#scheduleScan();
    }
  }

  async #findServers(addresses: readonly string[]): Promise<void> {
    const local = readLocalHosts();
    const found: {
      readonly watched: WatchedAddress;
      readonly match: ListenerMatch | null;
      readonly inodes: readonly string[];
    }[] = [];
    const matches = await Promise.all(addresses.map((addr) => this.#matchOf(addr, local)));
    for (const [index, addr] of addresses.entries()) {
      const watched = this.#watched.get(addr);
      const match = matches[index] ?? null;
      if (watched === undefined) continue;
      const listeners = match === null ? [] : this.#listenersOf(match);
      found.push({ watched, match, inodes: listeners.map(({ inode }) => inode) });
    }
    const inodes = new Set(found.flatMap((each) => each.inodes));
    const holders = inodes.size === 0 ? null : await findSocketHolders(inodes, this.#stop.signal);
    for (const { watched, match, inodes: own } of found) {
      watched.match = match;
      const all = own.flatMap((inode) => holders?.get(inode) ?? []);
      // If nothing is listening, keep the previous processes, so that their exit can be reported.
      if (all.length > 0) watched.servers = all.some((holder) => holder.isForeign) ? [] : all;
    }
  }

  async #matchOf(addr: string, local: ReadonlySet<string>): Promise<ListenerMatch | null> {
    const address = this.#watched.get(addr)?.address;
    if (address === undefined) return null;
    if (address.kind === "unix") return listenerMatchOf(address, []);
    const ips = address.host === "localhost" ? ["127.0.0.1", "::1"] : await resolve(address.host);
    return ips.every((ip) => isLocalHost(ip, local)) ? listenerMatchOf(address, ips) : null;
  }
}

function byPort(listeners: readonly ListenSocket[]): ReadonlyMap<number, readonly ListenSocket[]> {
  const ports = new Map<number, ListenSocket[]>();
  for (const listener of listeners) {
    const known = ports.get(listener.port);
    if (known === undefined) ports.set(listener.port, [listener]);
    else known.push(listener);
  }
  return ports;
}

async function resolve(host: string): Promise<readonly string[]> {
  if (isIP(host.replace(/%.*/, "")) !== 0) return [host];
  try {
    return (await lookup(host, { all: true })).map(({ address }) => address);
  } catch {
    // The next scan retries the name.
    return [];
  }
}
