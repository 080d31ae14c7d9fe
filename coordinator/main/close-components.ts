import type { Clock } from "../../common/async/clock.js";
import { repeatEvery } from "../../common/async/repeat.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Closers } from "../../common/async/closers.js";

const LEADER_POLL_MS = 1_000;

/**
 * Closes a coordinator's components. They wait for their proposals and reads, which without a leader last until their
 * timeout. Closing the log first fails those immediately, as a crash would.
 */
export async function closeComponents(
  closers: Pick<Closers, "close">,
  log: Pick<ReplicatedLog, "leadership" | "close">,
  clock: Clock,
): Promise<void> {
  let closingLog: Promise<void> | undefined;
  const cancel = repeatEvery(clock, LEADER_POLL_MS, () => {
    // `closers` closes the log again, and reports a failure.
    if (log.leadership().leaderId === null) closingLog ??= log.close().catch(() => undefined);
  });
  await closers.close().finally(cancel);
  await closingLog;
}
