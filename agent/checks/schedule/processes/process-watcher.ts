import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { systemClock } from "../../../../common/async/clock.js";
import { groupBy } from "../../../../common/group-by.js";
import { parseAddress, type Address } from "../../../../common/model/address.js";
import { ExitPoller } from "./exit-poller.js";
import { isLocalHost, readLocalHosts } from "../local-hosts.js";
import {
  matchesListener,
  listenerMatchOf,
  readListeners,
  socketOwnerOf,
  type ListenSocket,
  type ListenerMatch,
} from "../../../../common/process/proc-net.js";
import {
  findOpaqueProcesses,
  findSocketHolders,
  hasExited,
  type ProcessIdentity,
} from "../../../../common/process/proc-pid.js";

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
/** If a socket's process is unknown, all processes of its owner are polled, unless there are more than this. */
const GUESSES_MAX = 64;

type WatchedAddress = {
  readonly address: Address;
  /** Selects the address's listening sockets. Null if the address is remote or has not been scanned yet. */
  match: ListenerMatch | null;
  /** The processes known to serve the address. */
  servers: readonly ProcessIdentity[];
  candidates: Candidates | null;
};

/** The processes whose exit may close an address's sockets. Their exit prompts a check, and is never evidence. */
type Candidates = {
  readonly inodes: readonly string[];
  readonly processes: readonly ProcessIdentity[];
  /** How many are polled at a time. One is enough if all of them hold a socket. */
  readonly polledCount: number;
};

type ExitSubscription = { readonly listeners: Set<() => void>; cancelPolls: readonly (() => void)[] };

/**
 * Detects process exits through /proc. An infrequent background scan finds the processes of all addresses. A query then
 * reads only the listening sockets and one line per process. Without privileges, only processes of the same user are
 * visible, and others give no evidence.
 */
export class ProcessWatcher {
  readonly #scanGapMs: number;
  readonly #watched = new Map<string, WatchedAddress>();
  readonly #toScan = new Set<string>();
  readonly #subscriptions = new Map<string, ExitSubscription>();
  readonly #poller = new ExitPoller();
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
    for (const addr of this.#watched.keys()) {
      if (requested.has(addr)) continue;
      this.#watched.delete(addr);
      this.#updatePolls(addr);
    }
    for (const addr of requested) {
      if (this.#watched.has(addr)) continue;
      this.#watched.set(addr, { address: parseAddress(addr), match: null, servers: [], candidates: null });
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

  /** Calls `listener` whenever a process exit leaves a watched address without a listening socket, until cancelled. */
  onExit(address: string, listener: () => void): () => void {
    const subscription = this.#subscriptions.get(address) ?? { listeners: new Set(), cancelPolls: [] };
    this.#subscriptions.set(address, subscription);
    subscription.listeners.add(listener);
    this.#updatePolls(address);
    return () => {
      if (!subscription.listeners.delete(listener) || subscription.listeners.size > 0) return;
      for (const cancel of subscription.cancelPolls) cancel();
      this.#subscriptions.delete(address);
    };
  }

  /** Detects the exits for `onExit`. Call it several times per second. */
  poll(): void {
    // A list from earlier in this tick may still show the socket of a process that has exited since.
    this.#listeners = null;
    this.#poller.poll();
  }

  close(): void {
    this.#stop.abort();
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.watch([]);
  }

  #updatePolls(address: string): void {
    const subscription = this.#subscriptions.get(address);
    if (subscription === undefined) return;
    const { processes = [], polledCount } = this.#watched.get(address)?.candidates ?? {};
    for (const cancel of subscription.cancelPolls) cancel();
    subscription.cancelPolls = processes
      .slice(0, polledCount)
      .map((process) => this.#poller.watch(process, () => this.#onCandidateExit(address, process)));
  }

  #onCandidateExit(address: string, exited: ProcessIdentity): void {
    const watched = this.#watched.get(address);
    if (watched === undefined || watched.match === null || watched.candidates === null) return;
    const { candidates } = watched;
    const sockets = this.#listenersOf(watched.match);
    const processes = candidates.processes.filter((process) => process !== exited);
    watched.candidates = sockets.length === 0 ? null : { ...candidates, processes };
    this.#updatePolls(address);
    if (sockets.length === 0) {
      for (const listener of this.#subscriptions.get(address)?.listeners ?? []) listener();
    } else if (processes.length === 0 || sockets.some(({ inode }) => !candidates.inodes.includes(inode))) {
      // Another process has taken over, as in a graceful reload.
      this.rescan(address);
    }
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
    const matches = await Promise.all(addresses.map((addr) => this.#resolveMatch(addr, local)));
    const found = addresses.map((addr, index) => {
      const match = matches[index] ?? null;
      return { addr, match, sockets: match === null ? [] : this.#listenersOf(match) };
    });
    const allSockets = found.flatMap(({ sockets }) => sockets);
    const holders = await findSocketHolders(new Set(allSockets.map(({ inode }) => inode)), this.#stop.signal);
    if (this.#stop.signal.aborted) return;
    const opaque = await findOpaqueProcesses(ownersOf(allSockets.filter(({ inode }) => !holders.has(inode))));
    for (const { addr, match, sockets } of found) {
      const watched = this.#watched.get(addr);
      if (watched === undefined) continue;
      watched.match = match;
      // If nothing is listening, keep the previous processes, so that their exit can be reported.
      if (sockets.length === 0) continue;
      const inodes = sockets.map(({ inode }) => inode);
      const servers = oldestFirst(inodes.flatMap((inode) => holders.get(inode) ?? []));
      if (servers.length > 0) {
        watched.servers = servers.some((holder) => holder.isForeign) ? [] : servers;
        watched.candidates = { inodes, processes: servers, polledCount: 1 };
      } else {
        const guesses = [...ownersOf(sockets)].flatMap((uid) => opaque.get(uid) ?? []);
        // The server may have exited during this scan, which the next poll must still notice.
        const exited = watched.candidates?.processes.filter(hasExited).slice(-GUESSES_MAX) ?? [];
        const processes = guesses.length > GUESSES_MAX ? exited : [...exited, ...guesses];
        watched.candidates = { inodes, processes, polledCount: GUESSES_MAX };
      }
      this.#updatePolls(addr);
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

function ownersOf(sockets: readonly ListenSocket[]): ReadonlySet<number> {
  return new Set(sockets.map(socketOwnerOf));
}

/** A master process outlives its workers. */
function oldestFirst<Process extends ProcessIdentity>(processes: readonly Process[]): readonly Process[] {
  return processes.toSorted((one, other) => one.startTicks - other.startTicks);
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
