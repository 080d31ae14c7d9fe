/** Two writers and a reader on each server's host, and what they saw. Network faults do not affect them. */
import type { Read, Write } from "./history.js";
import type { Lab, LabClient } from "./lab.js";
import { LAYOUTS, waitOf } from "./schedule.js";
import type { Host } from "./schedule.js";

/** The pauses between requests, which are also the resolution of the history. */
const PAUSE_MS = { plain: 25, waiting: 100, reader: 100 };
const WAIT_TIMEOUT_MS = 1_000;
/** A replica syncs its AOF once per second, and reports that up to a second later. */
const WAITAOF_TIMEOUT_MS = 3_000;

export class Clients {
  readonly writes: Write[] = [];
  readonly reads: Read[] = [];
  /** The latest acknowledged write. */
  latest: Write | undefined;
  /** When a server last began to acknowledge writes. */
  promotedMs = -Infinity;
  readonly #lab: Lab;
  readonly #isIdle: () => boolean;
  readonly #lastReads = new Map<Host, Read>();
  #writeCount = 0;
  #isWriting = true;
  #isReading = true;

  constructor(lab: Lab, isIdle: () => boolean) {
    this.#lab = lab;
    this.#isIdle = isIdle;
    for (const host of LAYOUTS[lab.setup.layout].servers) {
      void this.#write(host, "plain");
      void this.#write(host, "waiting");
      void this.#read(host);
    }
  }

  get isSyncing(): boolean {
    return [...this.#lastReads.values()].some(({ link }) => link === "syncing");
  }

  /** Whether these servers, apart from the primary, have been seen to replicate from the primary since `sinceMs`. */
  isReplicating(servers: readonly Host[], sinceMs: number): boolean {
    return servers.every((host) => {
      const read = this.#lastReads.get(host);
      const isLinked = read?.link === "up" && read.source === this.latest?.host;
      return read !== undefined && read.sentMs >= sinceMs && (isLinked || host === this.latest?.host);
    });
  }

  /** Whether the datasets of these servers have been read since `sinceMs`. */
  hasRead(servers: readonly Host[], sinceMs: number): boolean {
    return servers.every((host) => {
      const read = this.#lastReads.get(host);
      return read !== undefined && read.change !== null && read.sentMs > sinceMs;
    });
  }

  stopWriting(): void {
    this.#isWriting = false;
  }

  stop(): void {
    this.#isWriting = false;
    this.#isReading = false;
  }

  async #write(host: Host, client: Write["client"]): Promise<void> {
    const lab = this.#lab;
    const connection = lab.connect(host);
    const wait = waitOf(lab.setup);
    const timeoutMs = wait.isAof ? WAITAOF_TIMEOUT_MS : WAIT_TIMEOUT_MS;
    let wasAcknowledged = false;
    while (this.#isWriting) {
      const [id, sentMs] = [++this.#writeCount, lab.nowMs()];
      // An idle client still notices a fence, so that the history shows when each primary ended and began.
      const isIdle: boolean = wasAcknowledged && this.#isIdle();
      const isAcknowledged: boolean = await (isIdle ? connection.touch() : connection.append(id)).then(
        () => true,
        () => false,
      );
      if (!this.#isWriting) return;
      if (isIdle && isAcknowledged) {
        await lab.sleep(PAUSE_MS.waiting);
        continue;
      }
      const write = { id, host, client, sentMs, endedMs: lab.nowMs(), isAcknowledged, isConfirmed: false };
      this.writes.push(write);
      if (isAcknowledged) this.latest = write;
      if (isAcknowledged && !wasAcknowledged && client === "plain") this.promotedMs = write.endedMs;
      wasAcknowledged = isAcknowledged;
      if (isAcknowledged && client === "waiting")
        write.isConfirmed = await connection.confirm(wait, timeoutMs).catch(() => false);
      await lab.sleep(PAUSE_MS[client]);
    }
  }

  async #read(host: Host): Promise<void> {
    const lab = this.#lab;
    const connection = lab.connect(host);
    const known: number[] = [];
    while (this.#isReading) {
      const sentMs = lab.nowMs();
      const role = await connection.role().catch(() => null);
      if (role !== null) {
        const change = await readChange(connection, known).catch(() => null);
        const read = { ...role, host, sentMs, endedMs: lab.nowMs(), change };
        this.reads.push(read);
        this.#lastReads.set(host, read);
      }
      await lab.sleep(PAUSE_MS.reader);
    }
  }
}

/** Updates `known`. A write is executed once, so two lists that have it at the same index are equal up to there. */
async function readChange(connection: LabClient, known: number[]): Promise<Read["change"]> {
  const [overlap, ...appended] = await connection.list(Math.max(0, known.length - 1));
  if (overlap === known.at(-1)) {
    known.push(...appended);
    return { gained: appended, lost: [] };
  }
  const list = await connection.list(0);
  const differsAt = known.findIndex((id, at) => id !== list[at]);
  const kept = differsAt === -1 ? known.length : differsAt;
  const gained = list.slice(kept);
  return { gained, lost: known.splice(kept, Infinity, ...gained) };
}
