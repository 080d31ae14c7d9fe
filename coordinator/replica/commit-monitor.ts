/**
 * Notices that this coordinator cannot commit, whatever the store and the cause. The log reports the faults that it
 * recognizes; this catches the others, which would otherwise stop all decisions while the status looks healthy.
 */
import type { Clock } from "../../common/async/clock.js";
import { repeatEvery } from "../../common/async/repeat.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { formatUtcTime } from "../../common/text/time-format.js";
import { encodeCommand } from "../state/codec.js";
import type { LogPosition, MemberTrouble, ReplicatedLog } from "../log/replicated-log.js";

/** How long a commit may take before it is reported. Both a commit and a leader election normally take less. */
const STALLED_AFTER_MS = 3_000;
const PROBE_INTERVAL_MS = 1_000;

type CommitMonitorOptions = {
  readonly log: Pick<ReplicatedLog, "propose" | "leadership" | "onLeadership">;
  readonly clock: Clock;
};

export class CommitMonitor {
  readonly #options: CommitMonitorOptions;
  readonly #unsubscribe: () => void;
  #pendingCount = 0;
  /** When the wait for a commit began (Unix ms). Null if nothing has waited or failed since the last commit. */
  #waitingSinceMs: number | null = null;
  #isStalled = false;
  #lastError: unknown = null;
  #cancelTimer: () => void = () => undefined;
  #isClosed = false;

  constructor(options: CommitMonitorOptions) {
    this.#options = options;
    // A missing leader is reported separately, so the wait starts again under each new leader.
    this.#unsubscribe = options.log.onLeadership(() => this.#restartWait());
  }

  /** The fault to report if commits have stalled. Null while commits succeed, and while there is no leader. */
  get trouble(): MemberTrouble | null {
    const { log, clock } = this.#options;
    const sinceMs = this.#waitingSinceMs;
    if (!this.#isStalled || sinceMs === null || log.leadership().leaderId === null) return null;
    const error = this.#lastError;
    const cause = error === null ? "the store has not confirmed a pending change" : messageOf(error);
    // An error with a cause comes from the store, and its hint is about the store.
    const storeHint = error instanceof ClusterduckError && error.cause !== undefined ? error.hint : undefined;
    return {
      kind: "cannot-commit",
      sinceMs,
      message: `No change has been committed since ${formatUtcTime(sinceMs, clock.wallMs())}: ${cause}`,
      hint: storeHint ?? "Check the store: the coordinators' disks and network, or etcd",
    };
  }

  /** Calls `ReplicatedLog.propose`, and tracks the outcome. */
  async propose(payload: Uint8Array): Promise<LogPosition> {
    // A synchronous error means an invalid request or a shutdown, so it is not tracked.
    const proposal = this.#options.log.propose(payload);
    this.#pendingCount++;
    if (this.#waitingSinceMs === null) this.#restartWait();
    try {
      const position = await proposal.finally(() => this.#pendingCount--);
      this.#restartWait();
      return position;
    } catch (thrown) {
      if (thrown instanceof ClusterduckError && thrown.code === "INVALID_ARGUMENT") this.#restartWait();
      else this.#lastError = thrown;
      throw thrown;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    this.#cancelTimer();
  }

  #restartWait(): void {
    const { clock } = this.#options;
    this.#cancelTimer();
    this.#isStalled = false;
    this.#lastError = null;
    this.#waitingSinceMs = this.#pendingCount === 0 ? null : clock.wallMs();
    if (this.#waitingSinceMs === null || this.#isClosed) return;
    const cancelDeadline = clock.deadline(STALLED_AFTER_MS, () => (this.#isStalled = true));
    const cancelProbe = repeatEvery(clock, PROBE_INTERVAL_MS, () => this.#probe());
    this.#cancelTimer = () => {
      cancelDeadline();
      cancelProbe();
    };
  }

  /** Proposes a no-op command, because after a failure an idle coordinator learns of the recovery only by trying. */
  #probe(): void {
    const { log, clock } = this.#options;
    if (this.#pendingCount > 0 || log.leadership().leaderId === null) return;
    const command = encodeCommand({ atMs: clock.wallMs(), by: "probe", command: { type: "closeRequest" } });
    this.propose(command).catch(() => undefined);
  }
}
