import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { Replica } from "../../replica/replica.js";
import { ELECTION_WAIT_MS } from "../../members/with-leader.js";

const POLL_INTERVAL_MS = 100;

/** Wraps a replica so that its read barrier times out, with an error that names the unreachable coordinators. */
export function withReadTimeout(
  replica: Replica,
  options: {
    readonly clock: Clock;
    readonly hasLeader: () => boolean;
    readonly noLeader: () => ClusterduckError;
    /** If true, the read fails immediately, because no leader can be elected. */
    readonly isQuorumLost: () => boolean;
  },
): Replica {
  const { clock, hasLeader, noLeader, isQuorumLost } = options;
  return {
    // A getter, so that it always returns the current state.
    get state() {
      return replica.state;
    },
    onApplied: (callback) => replica.onApplied(callback),
    onReplaced: (callback) => replica.onReplaced(callback),
    propose: (command, by, requestId) => replica.propose(command, by, requestId),
    readBarrier: async () => {
      const deadlineMs = clock.monotonicMs() + ELECTION_WAIT_MS;
      let stopWaiting = (): void => undefined;
      const timeout = new Promise<"timeout">((resolve) => {
        const poll = (): void => {
          if (clock.monotonicMs() >= deadlineMs || isQuorumLost()) resolve("timeout");
          else stopWaiting = clock.after(POLL_INTERVAL_MS, poll);
        };
        poll();
      });
      try {
        const result = await Promise.race([replica.readBarrier(), timeout]);
        if (result !== "timeout") return;
      } catch (thrown) {
        const isLeaderUnavailable =
          thrown instanceof ClusterduckError && ["NOT_LEADER", "UNREACHABLE"].includes(thrown.code);
        if (!isLeaderUnavailable) throw thrown;
      } finally {
        stopWaiting();
      }
      if (!hasLeader()) throw noLeader();
      throw new ClusterduckError(
        "UNREACHABLE",
        "Cannot read the latest state: the leader did not confirm it in time",
        {
          hint: "Try again, or use --stale to read this coordinator's copy",
        },
      );
    },
  };
}
