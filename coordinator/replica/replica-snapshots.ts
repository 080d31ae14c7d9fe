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

/** Large entries (cuts with many ballots, configurations) call for a snapshot before there are many. */
const SNAPSHOT_AFTER_BYTES = 32 * 1024 * 1024;
/** Where little happens, a restart does not go through the entries of weeks either: this is a day. */
const SNAPSHOT_AFTER_MS = 24 * 3_600_000;

type SnapshotterOptions = {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly snapshotEntries: number;
};

/** Takes snapshots often enough that the log stays short, without holding up what else this process does. */
export class Snapshotter {
  readonly #log: ReplicatedLog;
  readonly #machine: StateMachine;
  readonly #options: SnapshotterOptions;
  #entries: number;
  #bytes = 0;
  #savedAtMs: number;
  #saving: Promise<void> | null = null;

  constructor(log: ReplicatedLog, machine: StateMachine, options: SnapshotterOptions) {
    this.#log = log;
    this.#machine = machine;
    this.#options = options;
    this.#entries = 0;
    this.#savedAtMs = options.clock.monotonicMs();
  }

  onApplied(bytes: number): void {
    this.#entries++;
    this.#bytes += bytes;
    const { clock, snapshotEntries } = this.#options;
    const isDue =
      this.#entries >= snapshotEntries ||
      this.#bytes >= SNAPSHOT_AFTER_BYTES ||
      clock.monotonicMs() - this.#savedAtMs >= SNAPSHOT_AFTER_MS;
    if (!isDue || this.#saving !== null || this.#isLeftToLeader()) return;
    // A failure of the disk shows in the log itself; for want of space the next entries try again.
    this.save().catch((thrown: unknown) => {
      this.#options.logger.warn("replica.snapshot_failed", { error: messageOf(thrown) });
    });
  }

  /** Those that share a store need one snapshot among them: the leader's, unless it does not come. */
  #isLeftToLeader(): boolean {
    const { firstIndex, storeSilentMs } = this.#log.status();
    if (storeSilentMs === undefined || this.#log.leadership().isLeader) return false;
    const isOverdue = this.#machine.view.index - firstIndex >= 2 * this.#options.snapshotEntries - 1;
    if (!isOverdue) this.#beginAnew();
    return !isOverdue;
  }

  #beginAnew(): void {
    this.#entries = 0;
    this.#bytes = 0;
    this.#savedAtMs = this.#options.clock.monotonicMs();
  }

  /** One at a time; whoever asks while one is being taken gets the next. */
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
    this.#beginAnew();
    let bytes = 0;
    const data = inTurns(captureSnapshot(this.#machine.view), (piece) => (bytes += piece.length));
    await this.#log.saveSnapshot({ last: { index, term }, data });
    const durationMs = Math.round(clock.monotonicMs() - startedAtMs);
    logger.info("replica.snapshot_saved", { index, bytes, durationMs });
  }
}

/**
 * Everything that is committed now as a snapshot file, without what join tokens are signed with: a tier that begins from it
 * makes a secret of its own, and a lost file lets nobody in. Tokens that were open are worth nothing there.
 */
export async function* exportSnapshot(
  replica: Pick<OpenReplica, "state" | "saveSnapshot">,
  log: Pick<ReplicatedLog, "members">,
  { memberId, clock }: { readonly memberId: string; readonly clock: Clock },
): AsyncGenerator<Uint8Array> {
  // Who has a full disk needs a copy elsewhere all the more.
  await replica.saveSnapshot().catch((thrown: unknown) => {
    if (!isDiskFull(thrown)) throw thrown;
  });
  const { clusterId, index, term } = replica.state;
  if (index === 0) throw new ClusterduckError("NOT_FOUND", "Cannot save a snapshot: the log is empty");
  yield* encodeSnapshot(
    { clusterId, memberId, last: { index, term }, members: log.members(), createdAtMs: clock.wallMs() },
    inTurns(captureSnapshot({ ...replica.state, joinSecret: "" })),
  );
}

/** Lets others run after each piece. */
function inTurns(
  pieces: Iterable<Uint8Array>,
  onPiece?: (piece: Uint8Array) => void,
): AsyncIterable<Uint8Array> {
  return {
    async *[Symbol.asyncIterator]() {
      for (const piece of pieces) {
        onPiece?.(piece);
        yield piece;
        await nextTurn();
      }
    },
  };
}
