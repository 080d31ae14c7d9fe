import { gunzipSync, gzipSync } from "node:zlib";
import { ulid } from "ulid";
import type { Clock } from "../../common/async/clock.js";
import { Listeners } from "../../common/async/listeners.js";
import { ClusterduckError, messageOf, causedBy } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { nextTurn } from "../../common/async/next-turn.js";
import { encodeCommand } from "../state/codec.js";
import type { Command } from "../state/commands.js";
import type { CommandResult } from "../state/model.js";
import { allows } from "../state/features.js";
import { StateMachine } from "../state/machine.js";
import { NO_PAYLOAD } from "../log/raft/entry.js";
import type { LogEntry, LogPosition, ReplicatedLog } from "../log/replicated-log.js";
import { Snapshotter } from "./replica-snapshots.js";
import type { AppliedEntry, OpenReplica, Replica } from "./replica.js";
import { cannotApplyError } from "./skipped-entries.js";

type ReplicaOptions = {
  readonly log: ReplicatedLog;
  /** Receives the proposals instead of `log`, for example to monitor them. */
  readonly proposer?: Pick<ReplicatedLog, "propose">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The number of applied entries between snapshots (`coordinator.snapshotEntries`). */
  readonly snapshotEntries: number;
  /** Entries that an operator has marked with `duck-coordinator log skip`. */
  readonly skipped?: readonly LogPosition[];
  /**
   * Called when the replica stops permanently, because the log failed or this version cannot apply an entry. The
   * process should exit. A restart recovers from the durable state.
   */
  readonly onFailure: (error: unknown) => void;
};

/** A backlog of entries is applied in slices of this length, so that it does not block the event loop. */
const APPLY_SLICE_MS = 10;
const APPLY_SLICE_MAX_MS = 100;
/** Limit on the results kept for pending proposals. Far more than are ever in flight. */
const MAX_RESULTS = 65_536;

/**
 * Runs the state machine on a log: restores the latest snapshot, applies committed entries in order, and returns each
 * result to its proposer. Resolves when everything committed so far is applied.
 * @throws ClusterduckError LOG_CORRUPT, VERSION_UNSUPPORTED, DISK_FAILED.
 */
export async function openReplica(options: ReplicaOptions): Promise<OpenReplica> {
  const { log } = options;
  const snapshot = await log.loadSnapshot();
  const machine = new StateMachine();
  if (snapshot !== null) await machine.load(snapshot.data);
  const replica = new LogReplica(options, machine);
  await replica.start(log.status().commitIndex);
  return replica;
}

/** Assigns a new tier its ID, and returns the ID. Idempotent. Call it on the leader. */
export async function ensureInitialised(replica: Replica): Promise<string> {
  if (replica.state.clusterId === "") {
    // Two successive leaders may both propose this. The state machine rejects the second entry.
    await replica.propose({ type: "initialise", clusterId: ulid() }, "leader");
  }
  return replica.state.clusterId;
}

/** A caller that waits for `index` to be applied. */
type Waiter = {
  readonly index: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
};

/** Implements `Replica`: this coordinator's copy of the replicated state (not a Redis replica). */
class LogReplica implements OpenReplica {
  readonly #options: ReplicaOptions;
  readonly #machine: StateMachine;
  readonly #snapshotter: Snapshotter;
  readonly #listeners = new Listeners<AppliedEntry>();
  readonly #replacedListeners = new Listeners();
  readonly onApplied = this.#listeners.add;
  readonly onReplaced = this.#replacedListeners.add;
  readonly #abort = new AbortController();
  /** Results by index. An entry can be applied before its proposer learns the index. */
  readonly #results = new Map<number, CommandResult>();
  #pendingProposals = 0;
  readonly #waiters = new Set<Waiter>();
  #running: Promise<void> = Promise.resolve();
  #failure: Error | null = null;

  constructor(options: ReplicaOptions, machine: StateMachine) {
    this.#options = options;
    this.#machine = machine;
    this.#snapshotter = new Snapshotter(options.log, machine, options);
  }

  get state(): Replica["state"] {
    return this.#machine.view;
  }

  async start(commitIndex: number): Promise<void> {
    let hasStarted = false;
    const fail = (thrown: unknown): void => {
      this.#stop(thrown);
      if (!hasStarted) return;
      this.#options.logger.error("replica.failed", { index: this.state.index, error: thrown });
      this.#options.onFailure(thrown);
    };
    const onClosed = (): void => this.#stop(new ClusterduckError("STOPPING", "The coordinator is stopping"));
    this.#running = this.#run().then(onClosed, fail);
    await this.#waitUntilApplied(commitIndex);
    hasStarted = true;
  }

  async propose(command: Command, by: string, requestId = ""): ReturnType<Replica["propose"]> {
    this.#throwIfStopped();
    const stamped = { atMs: this.#options.clock.wallMs(), by, command };
    const hasRequestId = requestId !== "" && allows(this.state, "requestIds");
    const payload = compressPayload(encodeCommand(hasRequestId ? { ...stamped, requestId } : stamped));
    this.#pendingProposals++;
    try {
      const { log, proposer = log } = this.#options;
      const position = await proposer.propose(payload);
      await this.#waitUntilApplied(position.index);
      const result = this.#results.get(position.index);
      this.#results.delete(position.index);
      if (result === undefined) {
        // A snapshot from another member replaced this entry before it was applied here.
        throw new ClusterduckError(
          "STOPPING",
          `Log entry ${position.index} is committed, but this coordinator does not know its result`,
        );
      }
      return { result, position };
    } finally {
      this.#pendingProposals--;
      if (this.#pendingProposals === 0) this.#results.clear();
    }
  }

  async readBarrier(): Promise<void> {
    this.#throwIfStopped();
    await this.#waitUntilApplied(await this.#options.log.readBarrier());
  }

  saveSnapshot(): Promise<void> {
    return this.#snapshotter.save();
  }

  async close(): Promise<void> {
    this.#abort.abort();
    await this.#running;
    await this.#snapshotter.settled();
  }

  async #run(): Promise<void> {
    const { signal } = this.#abort;
    while (!signal.aborted) {
      try {
        let [busyMs, sliceMs] = [0, APPLY_SLICE_MS];
        for await (const entry of this.#options.log.entries(this.state.index, signal)) {
          const startedAtMs = this.#options.clock.monotonicMs();
          this.#publish(this.#apply(entry), entry.payload.length);
          busyMs += this.#options.clock.monotonicMs() - startedAtMs;
          if (busyMs < sliceMs) continue;
          const yieldedAtMs = this.#options.clock.monotonicMs();
          await nextTurn();
          // Leases wait for the entries, so these get as much time as all other work together.
          const otherWorkMs = this.#options.clock.monotonicMs() - yieldedAtMs;
          [busyMs, sliceMs] = [0, Math.max(APPLY_SLICE_MS, Math.min(otherWorkMs, APPLY_SLICE_MAX_MS))];
        }
        // The log or this replica has been closed.
        return;
      } catch (thrown) {
        if (!(thrown instanceof ClusterduckError && thrown.code === "CONFLICT")) throw thrown;
        await this.#loadSnapshot(thrown);
      }
    }
  }

  #apply({ index, term, payload }: LogEntry): AppliedEntry {
    const { skipped = [], logger } = this.#options;
    if (skipped.some((each) => each.index === index && each.term === term)) {
      logger.warn("replica.entry_skipped", { index, term });
      return this.#machine.apply({ index, term, payload: NO_PAYLOAD });
    }
    try {
      return this.#machine.apply({ index, term, payload: decompressPayload(payload) });
    } catch (thrown) {
      throw cannotApplyError(index, thrown);
    }
  }

  #publish(applied: AppliedEntry, bytes: number): void {
    const { index } = applied.position;
    if (this.#pendingProposals > 0) this.#storeResult(index, applied.result);
    this.#listeners.notify(applied, this.#onListenerError);
    this.#wake(index);
    this.#snapshotter.onApplied(bytes);
  }

  /** A listener that throws must not block other listeners or later entries. */
  readonly #onListenerError = (error: unknown): void =>
    this.#options.logger.error("replica.listener_failed", { index: this.state.index, error });

  #storeResult(index: number, result: CommandResult): void {
    this.#results.set(index, result);
    for (const oldest of this.#results.keys()) {
      if (this.#results.size <= MAX_RESULTS) break;
      this.#results.delete(oldest);
    }
  }

  /** Catches up from the log's snapshot, because the next entries have been compacted. */
  async #loadSnapshot(reason: ClusterduckError): Promise<void> {
    const snapshot = await this.#options.log.loadSnapshot();
    if (snapshot === null || snapshot.last.index <= this.state.index) throw reason;
    await this.#machine.load(snapshot.data);
    this.#options.logger.info("replica.snapshot_loaded", { index: snapshot.last.index });
    this.#replacedListeners.notify(undefined, this.#onListenerError);
    this.#wake(snapshot.last.index);
  }

  async #waitUntilApplied(index: number): Promise<void> {
    if (this.state.index >= index) return;
    if (this.#failure !== null) throw this.#failure;
    await new Promise<void>((resolve, reject) => this.#waiters.add({ index, resolve, reject }));
  }

  #wake(index: number): void {
    for (const waiter of this.#waiters) {
      if (waiter.index > index) continue;
      this.#waiters.delete(waiter);
      waiter.resolve();
    }
  }

  #stop(thrown: unknown): void {
    const error = thrown instanceof Error ? thrown : new Error(messageOf(thrown));
    this.#failure ??= error;
    for (const { reject } of this.#waiters) reject(error);
    this.#waiters.clear();
  }

  #throwIfStopped(): void {
    if (this.#failure === null) return;
    if (this.#failure instanceof ClusterduckError) throw this.#failure;
    throw causedBy(this.#failure, "STOPPING", "The coordinator has stopped");
  }
}

/** Compressing smaller commands gains too little. */
const COMPRESS_MIN_BYTES = 64 * 1024;
/** The first bytes of gzip data (RFC 1952). An uncompressed command is JSON, so it never starts with them. */
const GZIP_MAGIC = [0x1f, 0x8b] as const;
/** No valid command is larger than this when decompressed. */
const DECOMPRESSED_MAX_BYTES = 512 * 1024 * 1024;

/**
 * Compresses a large command, typically a whole configuration, to a tenth or less. This reduces replication and disk
 * traffic, and lets the largest allowed configuration fit into one entry.
 */
export function compressPayload(command: Uint8Array): Uint8Array {
  return command.length < COMPRESS_MIN_BYTES ? command : gzipSync(command, { level: 1 });
}

/** @throws Error from zlib for corrupt data, which the log's checksums should rule out. */
export function decompressPayload(payload: Uint8Array): Uint8Array {
  const isCompressed = GZIP_MAGIC.every((byte, at) => payload[at] === byte);
  return isCompressed ? gunzipSync(payload, { maxOutputLength: DECOMPRESSED_MAX_BYTES }) : payload;
}
