import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { Replica } from "../../replica/replica.js";
import { ELECTION_WAIT_MS } from "../../members/with-leader.js";

const LOOK_AGAIN_MS = 100;

/**
 * The replica as people read it: a read that no leader confirms fails soon, and says who is missing.
 * @param noLeader what is known then.
 */
export function patientReplica(
  replica: Replica,
  options: {
    readonly clock: Clock;
    readonly hasLeader: () => boolean;
    readonly noLeader: () => ClusterduckError;
    /** Whether waiting for a leader does not help. */
    readonly isQuorumLost: () => boolean;
  },
): Replica {
  const { clock, hasLeader, noLeader, isQuorumLost } = options;
  return {
    // Live, as the replica itself is.
    get state() {
      return replica.state;
    },
    onApplied: (callback) => replica.onApplied(callback),
    onReplaced: (callback) => replica.onReplaced(callback),
    propose: (command, by, requestId) => replica.propose(command, by, requestId),
    readBarrier: async () => {
      const deadlineMs = clock.monotonicMs() + ELECTION_WAIT_MS;
      let stopWaiting = (): void => undefined;
      const gaveUp = new Promise<"gaveUp">((resolve) => {
        const look = (): void => {
          if (clock.monotonicMs() >= deadlineMs || isQuorumLost()) resolve("gaveUp");
          else stopWaiting = clock.after(LOOK_AGAIN_MS, look);
        };
        look();
      });
      try {
        const first = await Promise.race([replica.readBarrier(), gaveUp]);
        if (first !== "gaveUp") return;
      } catch (thrown) {
        const isAway =
          thrown instanceof ClusterduckError && ["NOT_LEADER", "UNREACHABLE"].includes(thrown.code);
        if (!isAway) throw thrown;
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
