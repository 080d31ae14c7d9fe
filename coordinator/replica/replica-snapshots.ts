import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { nextTurn } from "../../common/async/next-turn.js";
import { captureSnapshot } from "../state/machine.js";
import type { StateMachine } from "../state/machine.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { isDiskFull } from "../log/storage/disk.js";
import { encodeSnapshot } from "../log/storage/snapshot-file.js";
import type { OpenReplica } from "./replica.js";

/** Large entries (configurations, decisions with many votes) trigger a snapshot before the entry count does. */
const SNAPSHOT_AFTER_BYTES = 32 * 1024 * 1024;
/** A daily snapshot keeps a quiet tier from replaying weeks of entries at a restart. */
const SNAPSHOT_AFTER_MS = 24 * 3_600_000;

type SnapshotterOptions = {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly snapshotEntries: number;
};

/** Takes snapshots often enough to keep the log short, without blocking the event loop. */
export class Snapshotter {
  readonly #log: ReplicatedLog;
  readonly #machine: StateMachine;
  readonly #options: SnapshotterOptions;
  #entriesSinceSave = 0;
  #bytesSinceSave = 0;
  #savedAtMs: number;
  #saving: Promise<void> | null = null;

  constructor(log: ReplicatedLog, machine: StateMachine, options: SnapshotterOptions) {
    this.#log = log;
    this.#machine = machine;
    this.#options = options;
    this.#savedAtMs = options.clock.monotonicMs();
  }

  onApplied(bytes: number): void {
    this.#entriesSinceSave++;
    this.#bytesSinceSave += bytes;
    const { clock, snapshotEntries } = this.#options;
    const isDue =
      this.#entriesSinceSave >= snapshotEntries ||
      this.#bytesSinceSave >= SNAPSHOT_AFTER_BYTES ||
      clock.monotonicMs() - this.#savedAtMs >= SNAPSHOT_AFTER_MS;
    if (!isDue || this.#saving !== null || this.#deferToLeader()) return;
    // The log reports disk failures itself. After a full disk, the snapshot is retried when the next one is due.
    this.save().catch((thrown: unknown) => {
      this.#options.logger.warn("replica.snapshot_failed", { error: messageOf(thrown) });
    });
  }

  /** With etcd, a follower leaves snapshots to the leader and resets its counters, unless one is overdue. */
  #deferToLeader(): boolean {
    const { firstIndex, storeSilentMs } = this.#log.status();
    if (storeSilentMs === undefined || this.#log.leadership().isLeader) return false;
    const isOverdue = this.#machine.view.index - firstIndex >= 2 * this.#options.snapshotEntries - 1;
    if (!isOverdue) this.#resetCounters();
    return !isOverdue;
  }

  #resetCounters(): void {
    this.#entriesSinceSave = 0;
    this.#bytesSinceSave = 0;
    this.#savedAtMs = this.#options.clock.monotonicMs();
  }

  /** Snapshots never overlap. A call during one waits for it, and then takes another. */
  async save(): Promise<void> {
    while (this.#saving !== null) await this.#saving.catch(() => undefined);
    const saving = this.#save().finally(() => (this.#saving = null));
    this.#saving = saving;
    await saving;
  }

  async settled(): Promise<void> {
    await this.#saving?.catch(() => undefined);
  }

  async #save(): Promise<void> {
    const { clock, logger } = this.#options;
    const { index, term } = this.#machine.view;
    if (index < this.#log.status().firstIndex) return;
    const startedAtMs = clock.monotonicMs();
    this.#resetCounters();
    let bytes = 0;
    const data = withoutBlocking(captureSnapshot(this.#machine.view), (chunk) => (bytes += chunk.length));
    await this.#log.saveSnapshot({ last: { index, term }, data });
    const durationMs = Math.round(clock.monotonicMs() - startedAtMs);
    logger.info("replica.snapshot_saved", { index, bytes, durationMs });
  }
}

/**
 * Streams the current state as a snapshot file. The join secret is omitted, so a leaked file cannot be used to sign
 * join tokens. A restored tier generates a new secret, which invalidates the outstanding tokens.
 */
export async function* exportSnapshot(
  replica: Pick<OpenReplica, "state" | "saveSnapshot">,
  log: Pick<ReplicatedLog, "members">,
  { memberId, clock }: { readonly memberId: string; readonly clock: Clock },
): AsyncGenerator<Uint8Array> {
  // A full disk must not prevent the backup.
  await replica.saveSnapshot().catch((thrown: unknown) => {
    if (!isDiskFull(thrown)) throw thrown;
  });
  const { clusterId, index, term } = replica.state;
  if (index === 0) throw new ClusterduckError("NOT_FOUND", "Cannot save a snapshot: the log is empty");
  yield* encodeSnapshot(
    { clusterId, memberId, last: { index, term }, members: log.members(), createdAtMs: clock.wallMs() },
    withoutBlocking(captureSnapshot({ ...replica.state, joinSecret: "" })),
  );
}

/** Yields to the event loop after each chunk. */
function withoutBlocking(
  chunks: Iterable<Uint8Array>,
  onChunk?: (chunk: Uint8Array) => void,
): AsyncIterable<Uint8Array> {
  return {
    async *[Symbol.asyncIterator]() {
      for (const chunk of chunks) {
        onChunk?.(chunk);
        yield chunk;
        await nextTurn();
      }
    },
  };
}
