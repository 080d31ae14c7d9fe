import { withDeadline } from "../../../common/async/deadline.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { CommittedEntries } from "../committed-entries.js";
import { stoppingError } from "../log-errors.js";
import type { LogEntry } from "../replicated-log.js";
import { largeEntryLocation } from "./appender.js";
import type { RangeResult } from "./client/client.js";
import type { EtcdContext } from "./context.js";
import { EntryCache, type EntryListener } from "./entry-cache.js";
import { readParts } from "./parts.js";

type MirrorOptions = EtcdContext & {
  /** Called once for each new entry, in order. */
  readonly onEntry: EntryListener;
  /** A snapshot has replaced entries that this coordinator never read. */
  readonly onSkipped: () => void;
  /** The entries or the tier record may have changed. */
  readonly onChange: () => void;
};

const RETRY_MS = 200;

/** Keeps the local copies of the log entries and of the tier record up to date, and detects that etcd has lost data. */
export class EtcdMirror {
  readonly entries: EntryCache;
  readonly #options: MirrorOptions;
  readonly #committed: CommittedEntries;
  readonly #identityRevision: bigint;
  #catchingUp: Promise<void> = Promise.resolve();
  #nextCatchUp: Promise<void> | null = null;

  constructor(options: MirrorOptions) {
    const { keys, record, onEntry } = options;
    this.#options = options;
    this.#identityRevision = record.revisionOf(keys.identity);
    const { index = 0, term = 0 } = record.snapshot ?? {};
    this.entries = new EntryCache(keys, { index, term }, (position, entry) => {
      this.#committed.wakeReaders();
      onEntry(position, entry);
    });
    this.#committed = new CommittedEntries({
      commitIndex: () => this.entries.last.index,
      baseIndex: () => this.entries.base,
      entry: (at) => this.entries.at(at),
    });
  }

  /** Watches etcd until the signal aborts. Never rejects. */
  async run(): Promise<void> {
    await Promise.all([this.#repeat(() => this.#watchEntries()), this.#repeat(() => this.#watchTier())]);
  }

  /**
   * A linearizable read: when it resolves, the local copies have everything that was acknowledged before the call.
   * Calls that arrive during one read share the next one.
   */
  catchUp(): Promise<void> {
    const { clock, timeoutMs } = this.#options;
    this.#nextCatchUp ??= this.#catchingUp
      .catch(() => undefined)
      .then(() => {
        this.#nextCatchUp = null;
        this.#catchingUp = withDeadline(clock, timeoutMs, (expired) => this.#readLatest(expired));
        return this.#catchingUp;
      });
    return this.#nextCatchUp;
  }

  /** Implements `ReplicatedLog.entries`. */
  async *read(afterIndex: number, signal: AbortSignal): AsyncGenerator<LogEntry> {
    for await (const entry of this.#committed.read(afterIndex, signal)) {
      const large = this.entries.largeAt(entry.index);
      if (large === null) {
        yield entry;
        continue;
      }
      const payload = await retryRead(this.#options, () =>
        readParts(this.#options, largeEntryLocation(entry.index, large), large.parts),
      );
      if (payload === null) {
        await retryRead(this.#options, () => this.catchUp());
        throw new ClusterduckError(
          "CONFLICT",
          `Cannot read log entry ${entry.index}: a snapshot has replaced it`,
        );
      }
      yield { ...entry, payload };
    }
  }

  /** Ends all readers with an error if the state in etcd was replaced, because only a restart loads the new state. */
  checkIdentity(): void {
    const { record, keys } = this.#options;
    if (record.revisionOf(keys.identity) === this.#identityRevision) return;
    const message = "The state in etcd was replaced or deleted while this coordinator was running";
    this.#committed.close(new ClusterduckError("LOG_CORRUPT", message, { hint: "Restart this coordinator" }));
  }

  /** Ends all readers after the last committed entry. */
  close(): void {
    this.#committed.close(null);
  }

  async #readLatest(expired: AbortSignal): Promise<void> {
    const { client, keys, record, clock, signal, onSkipped, onChange } = this.#options;
    for (;;) {
      try {
        const [tier, { kvs }] = await Promise.all([client.range(keys.tier), this.#readNewestEntries()]);
        record.reset(tier);
        if (this.entries.add(kvs)) break;
        // Entries are missing, so a snapshot must have replaced them.
        record.reset(await client.range(keys.tier));
        const { snapshot } = record;
        const { index } = this.entries.last;
        if (snapshot === null || snapshot.index <= index)
          throw new ClusterduckError("LOG_CORRUPT", `Log entry ${index + 1} is missing in etcd`);
        this.entries.resetTo({ index: snapshot.index, term: snapshot.term });
        onSkipped();
      } catch (thrown) {
        if (signal.aborted || expired.aborted) throw thrown;
        await clock.sleep(RETRY_MS, signal);
      }
    }
    onChange();
  }

  /**
   * Reads the entries from the last known one on. The newest entry is never deleted or rewritten, and etcd's revision
   * never decreases, so either event means that etcd has lost data.
   */
  async #readNewestEntries(isSecondRead = false): Promise<RangeResult> {
    const { client, keys, record } = this.#options;
    const { last, revision } = this.entries;
    const { newestRevision } = record;
    const result = await client.range(keys.entriesFrom(last.index));
    const [first] = result.kvs;
    const isRewritten =
      first !== undefined &&
      revision !== 0n &&
      keys.indexOf(first.key) === last.index &&
      first.modRevision !== revision;
    const hasEntry = first !== undefined && !isRewritten;
    if (hasEntry && result.revision >= newestRevision) return result;
    // One stale response, as from a member that was paused, must not stop the coordinator.
    if (!isSecondRead) return this.#readNewestEntries(true);
    const dataLossError = new ClusterduckError(
      "LOG_CORRUPT",
      hasEntry
        ? `etcd's revision fell from ${newestRevision} to ${result.revision}: etcd was restored from a backup`
        : `etcd has lost log entry ${last.index}: clusterduck's keys were deleted, or etcd was restored from a backup`,
      "Stop all coordinators, then restore a snapshot, which loses the changes made after it: duck-coordinator snapshot restore FILE",
    );
    this.#committed.close(dataLossError);
    throw dataLossError;
  }

  async #watchEntries(): Promise<void> {
    const { client, keys, signal, onChange } = this.#options;
    const { kvs, revision } = await this.#readNewestEntries();
    if (!this.entries.add(kvs)) return this.catchUp();
    onChange();
    const range = keys.entriesFrom(0);
    for await (const events of client.watch(range, revision + 1n, { includeDeletes: false }, signal)) {
      if (!this.entries.add(events.map(({ kv }) => kv))) return this.catchUp();
      onChange();
    }
  }

  async #watchTier(): Promise<void> {
    const { client, keys, record, signal, onChange } = this.#options;
    const result = await client.range(keys.tier);
    record.reset(result);
    onChange();
    const changes = client.watch(keys.tier, result.revision + 1n, { includeDeletes: true }, signal);
    for await (const events of changes) {
      for (const event of events) record.apply(event);
      if (record.snapshot !== null) this.entries.onSnapshot(record.snapshot);
      onChange();
    }
  }

  async #repeat(watch: () => Promise<void>): Promise<void> {
    const { clock, logger, signal } = this.#options;
    while (!signal.aborted) {
      try {
        await watch();
      } catch (thrown) {
        if (signal.aborted) return;
        logger.debug("etcd.watch_ended", { message: messageOf(thrown) });
        await clock.sleep(RETRY_MS, signal);
      }
    }
  }
}

/** Retries until etcd responds or the log closes. For data without which the coordinator cannot continue. */
export async function retryRead<Result>(
  { clock, logger, signal }: EtcdContext,
  read: () => Promise<Result>,
): Promise<Result> {
  for (;;) {
    try {
      return await read();
    } catch (thrown) {
      if (signal.aborted) throw stoppingError("Cannot read from etcd");
      logger.debug("etcd.asked_again", { message: messageOf(thrown) });
      await clock.sleep(RETRY_MS, signal);
    }
  }
}
