import type { Clock } from "../../common/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { RedisServer } from "../../checks/redis/redis-server.js";

/** Ends the pause by itself, should nobody be left to do it. Milliseconds. */
const PAUSE_MAX_MS = 3_000;
/** One who is told to follow after this has taken writes again, which would be lost. Milliseconds. */
const FOLLOWS_WITHIN_MS = 2_000;
/** How long writers may wait for a replica that lags; then they go on with the primary that they have. Milliseconds. */
const CATCH_UP_MS = 1_000;
const LOOK_EVERY_MS = 1;
/** Whoever led the coordinators a moment ago still does. Milliseconds. */
const LEADS_ON_MS = 20;

export type HandOverOptions = {
  readonly clock: Clock;
  /** Rejects when somebody else decides by now. */
  readonly confirm: () => Promise<void>;
  readonly onFollowing: () => void;
};

/**
 * Hands a cluster over to a replica without losing a write that was acknowledged: writers wait, the replica catches up,
 * the old primary follows it, and only then does it lead. Whoever still waits at the old one is to be released, and never
 * told that it was written. Resolves with how long nobody took writes, milliseconds.
 * @throws ClusterduckError CONFLICT, UNREACHABLE; the old primary then takes writes again, unless it is gone.
 */
export async function handOver(
  from: RedisServer,
  to: RedisServer,
  { clock, confirm, onFollowing }: HandOverOptions,
): Promise<number> {
  // Whatever can be done before does not make writers wait.
  await from.showPassword(to.addr);
  const startedMs = clock.monotonicMs();
  await from.pauseWrites(PAUSE_MAX_MS);
  try {
    await Promise.all([caughtUp(from, to, clock), confirm()]);
    // A majority that has just heard its leader elects no other one yet.
    if (clock.monotonicMs() - startedMs > LEADS_ON_MS) await confirm();
    if (clock.monotonicMs() - startedMs > FOLLOWS_WITHIN_MS)
      throw new ClusterduckError("CONFLICT", `${from.addr} could not be asked in time to stop taking writes`);
    await from.follow(to.addr);
    onFollowing();
    await to.lead().catch(async (thrown: unknown) => {
      await from.lead();
      throw thrown;
    });
  } catch (thrown) {
    await from.resumeWrites().catch(() => undefined);
    throw thrown;
  }
  return clock.monotonicMs() - startedMs;
}

/**
 * Its clients look for the one that takes writes. They are cut off while they wait: most then write again by themselves, where
 * after a READONLY they would tell their application.
 */
export async function release(former: RedisServer): Promise<void> {
  await former.dropClients();
  await former.resumeWrites();
}

async function caughtUp(from: RedisServer, to: RedisServer, clock: Clock): Promise<void> {
  const deadlineMs = clock.monotonicMs() + CATCH_UP_MS;
  const [wanted, has, gets] = await Promise.all([from.role(), from.extent(), to.extent()]);
  if (wanted.kind !== "primary")
    throw new ClusterduckError("CONFLICT", `${from.addr} is the primary no more`);
  // One that follows somebody else may be ahead of it, and yet lack what it has.
  if (has.lineage !== gets.lineage)
    throw new ClusterduckError("CONFLICT", `${to.addr} is not in sync with ${from.addr}`, {
      hint: "Wait until it is, or promote another one",
    });
  for (;;) {
    // Before the question: its answer may lie unread for long, where we stand still.
    const isLast = clock.monotonicMs() >= deadlineMs;
    const now = await to.role();
    if (now.kind !== "replica") throw new ClusterduckError("CONFLICT", `${to.addr} is no replica any more`);
    const missing = wanted.offset - now.offset;
    if (missing <= 0) return;
    if (isLast) {
      const message = `${to.addr} still lacked ${missing} bytes after ${CATCH_UP_MS} ms`;
      throw new ClusterduckError("CONFLICT", message, { hint: "Try again when it lags less" });
    }
    await clock.sleep(LOOK_EVERY_MS);
  }
}

/** Has others replicate from the new primary. Resolves with what went wrong, in words; empty: nothing. */
export async function followAll(others: readonly RedisServer[], primary: string): Promise<string> {
  const problems = await Promise.all(
    others.map(async (each) => {
      try {
        await each.follow(primary);
        await each.keepRole();
        return "";
      } catch (thrown) {
        return `${each.addr} does not follow it yet: ${messageOf(thrown)}`;
      }
    }),
  );
  return problems.filter((problem) => problem !== "").join("; ");
}
