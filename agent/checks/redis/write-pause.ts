import type { Clock } from "../../../common/async/clock.js";
import { raceDeadline } from "../../../common/async/deadline.js";
import type { ProbeFinding } from "../check.js";
import { sendOptional } from "./optional-command.js";
import type { RedisSession } from "./session.js";
/** When to send the PING, and the earliest time to report a pause, as fractions of the timeout. */
const PING_AT = 0.5;
const CONCLUDE_AT = 0.85;
/** Grace for the write after a late PING: a stalled server replies to both together, in either order. */
const GRACE_AFTER_PING = 0.025;

/** A `PauseProbe` that has waited this long is blocked, not slow. */
const BLOCKED_AFTER_MS = 500;

export const WRITES_PAUSED = {
  outcome: "degraded",
  reason: "notWritable",
  detail: "writes time out while PING works on another connection, probably because of CLIENT PAUSE",
} as const satisfies ProbeFinding;

/**
 * A server under CLIENT PAUSE WRITE, as in a failover, leaves a write pending just as a hung server does. While the
 * reply is overdue, a PING on another connection distinguishes the two.
 */
export async function detectWritePause(options: {
  /** The result of the commands in flight, which include a write. */
  readonly write: Promise<ProbeFinding>;
  readonly session: RedisSession;
  readonly clock: Clock;
  readonly timeoutMs: number;
}): Promise<ProbeFinding> {
  const { write, session, clock, timeoutMs } = options;
  const settled = new AbortController();
  const concludeAtMs = clock.monotonicMs() + timeoutMs * CONCLUDE_AT;
  const detectPause = async (): Promise<ProbeFinding> => {
    await clock.sleep(timeoutMs * PING_AT, settled.signal);
    if (settled.signal.aborted) return write;
    if (!(await respondsToPing(session))) return write;
    const waitMs = Math.max(timeoutMs * GRACE_AFTER_PING, concludeAtMs - clock.monotonicMs());
    const finding = await raceDeadline(clock, waitMs, write, null);
    return finding ?? WRITES_PAUSED;
  };
  try {
    return await Promise.race([write, detectPause()]);
  } finally {
    settled.abort();
  }
}

/** Sends PING on another connection. Never rejects. */
async function respondsToPing(session: RedisSession): Promise<boolean> {
  const borrowed = session.acquire();
  try {
    await borrowed.connection.open();
    await borrowed.connection.send("PING", []);
    return true;
  } catch {
    return false;
  } finally {
    borrowed.release();
  }
}

/**
 * Finds a write pause that INFO does not report. Paused clients count as blocked, but so do those in BLPOP. When their
 * number grows, PFCOUNT on a second connection tells them apart: a pause blocks it, and on a missing key it writes nothing.
 */
export class PauseProbe {
  readonly #session: RedisSession;
  readonly #clock: Clock;
  /** This many clients were blocked without a pause. */
  #usualCount = 0;
  #isRunning = false;
  /** When the unanswered PFCOUNT was sent. */
  #sentMs = Infinity;

  constructor(session: RedisSession, clock: Clock) {
    this.#session = session;
    this.#clock = clock;
  }

  /** Does not wait for the server, so a later check reports the pause. @param askedMs When the check sent its INFO. */
  isPaused(blockedCount: number, askedMs: number): boolean {
    this.#usualCount = Math.min(this.#usualCount, blockedCount);
    if (blockedCount === this.#usualCount) return false;
    if (!this.#isRunning) void this.#probe(blockedCount);
    return askedMs - this.#sentMs >= BLOCKED_AFTER_MS;
  }

  async #probe(blockedCount: number): Promise<void> {
    const { connection, release } = this.#session.acquire();
    this.#isRunning = true;
    try {
      // The pool shares a connection between overlapping checks, which a blocked command would delay.
      if (connection.pending > 0) return;
      await connection.open();
      this.#sentMs = this.#clock.monotonicMs();
      await sendOptional(connection, "PFCOUNT", ["clusterduck:pause-probe"]);
      if (this.#clock.monotonicMs() - this.#sentMs < BLOCKED_AFTER_MS) this.#usualCount = blockedCount;
    } catch {
      this.#usualCount = blockedCount;
    } finally {
      [this.#isRunning, this.#sentMs] = [false, Infinity];
      release();
    }
  }
}
