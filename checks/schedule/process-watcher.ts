import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { systemClock } from "../../common/async/clock.js";
import { groupBy } from "../../common/group-by.js";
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

export type ProcessEvidence = {
  /**
   * exited: every process known to serve the address has exited, and nothing is listening on it.
   * running: one of them is alive, or another is listening. unknown: remote, or no permission to inspect it.
   */
  readonly state: "exited" | "running" | "unknown";
  readonly detail: string;
};

/** The default minimum time between two scans of all processes. */
const SCAN_GAP_MS = 1_000;
/** How often all addresses are scanned again without a trigger. */
const REFRESH_MS = 300_000;

type WatchedAddress = {
  readonly address: Address;
  /** Selects the address's listening sockets. Null if the address is remote or has not been scanned yet. */
  match: ListenerMatch | null;
  /** The processes known to serve the address. */
  servers: readonly ProcessIdentity[];
};

/**
 * Detects process exits through /proc. An infrequent background scan finds the processes of all addresses. A query then
 * reads only the listening sockets and one line per process. Without privileges, only processes of the same user are
 * visible, and others give no evidence.
 */
export class ProcessWatcher {
  readonly #scanGapMs: number;
  readonly #watched = new Map<string, WatchedAddress>();
  readonly #toScan = new Set<string>();
  readonly #stop = new AbortController();
  /** Listening sockets by port, cached for one tick. */
  #listeners: ReadonlyMap<number, readonly ListenSocket[]> | null = null;
  #isScanning = false;
  #lastScanAtMs = -Infinity;
  #cancelTimer: (() => void) | null = null;

  constructor({ scanGapMs = SCAN_GAP_MS } = {}) {
    this.#scanGapMs = scanGapMs;
  }

  /** Replaces the set of addresses, given in canonical form. Their processes are looked up in the background. */
  watch(addresses: readonly string[]): void {
    const requested = new Set(addresses);
    for (const addr of this.#watched.keys()) if (!requested.has(addr)) this.#watched.delete(addr);
    for (const addr of requested) {
      if (this.#watched.has(addr)) continue;
      this.#watched.set(addr, { address: parseAddress(addr), match: null, servers: [] });
      this.#toScan.add(addr);
    }
    this.#scheduleScan();
  }

  /** Looks up the process again. Call when the service recovers, because it may have restarted. */
  rescan(address: string): void {
    if (!this.#watched.has(address)) return;
    this.#toScan.add(address);
    this.#scheduleScan();
  }

  /** Whether the address's process has exited. Reads /proc synchronously, and the socket list once per tick. */
  evidence(address: string): ProcessEvidence {
    const watched = this.#watched.get(address);
    if (watched === undefined || watched.match === null)
      return { state: "unknown", detail: "not on this host" };
    if (watched.servers.length === 0) return { state: "unknown", detail: "the server process is unknown" };
    const alive = watched.servers.find((server) => !hasExited(server));
    if (alive !== undefined) return { state: "running", detail: `process ${alive.pid} is running` };
    const { match } = watched;
    const pids = watched.servers.map(({ pid }) => pid).join(", ");
    if (this.#listenersOf(match).length > 0) {
      this.rescan(address);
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
      this.#listeners = groupBy(readListeners(hasUnix), ({ port }) => port);
      setImmediate(() => (this.#listeners = null));
    }
    return this.#listeners;
  }

  #scheduleScan(): void {
    if (this.#isScanning || this.#stop.signal.aborted || this.#watched.size === 0) return;
    const waitMs = this.#toScan.size > 0 ? this.#scanGapMs : REFRESH_MS;
    const delayMs = Math.max(0, this.#lastScanAtMs + waitMs - systemClock.monotonicMs());
    this.#cancelTimer?.();
    this.#cancelTimer = systemClock.after(delayMs, () => void this.#scan());
  }

  async #scan(): Promise<void> {
    this.#cancelTimer = null;
    this.#isScanning = true;
    const isRefresh = this.#toScan.size === 0;
    const requested = [...(isRefresh ? this.#watched.keys() : this.#toScan)];
    this.#toScan.clear();
    try {
      await this.#findServers(requested);
    } finally {
      this.#isScanning = false;
      this.#lastScanAtMs = systemClock.monotonicMs();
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
    const matches = await Promise.all(addresses.map((addr) => this.#resolveMatch(addr, local)));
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

  async #resolveMatch(addr: string, local: ReadonlySet<string>): Promise<ListenerMatch | null> {
    const address = this.#watched.get(addr)?.address;
    if (address === undefined) return null;
    if (address.kind === "unix") return listenerMatchOf(address, []);
    const ips = address.host === "localhost" ? ["127.0.0.1", "::1"] : await resolve(address.host);
    return ips.every((ip) => isLocalHost(ip, local)) ? listenerMatchOf(address, ips) : null;
  }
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
