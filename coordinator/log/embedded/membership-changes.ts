import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { RaftCore } from "../raft/core.js";
import type { MembershipChange, MembershipRefusal } from "../raft/membership/membership.js";
import type { TransferRefusal } from "../raft/ready.js";
import { outcomeUnknownError } from "../log-errors.js";
import type { LogPosition } from "../replicated-log.js";
import type { RaftRunner } from "./raft-runner.js";

/** A change that is refused for one of these reasons is retried until its timeout. */
const TRANSIENT_REFUSALS: ReadonlySet<MembershipRefusal> = new Set([
  "transferring",
  "termNotCommitted",
  "changeInProgress",
  "quorumUnheard",
]);
/** How long a transfer waits for the new leader's first commit, as a fraction of the election timeout. */
const FIRST_COMMIT_WAIT = 1 / 10;

type MembershipChangesOptions = {
  readonly core: RaftCore;
  readonly runner: RaftRunner;
  readonly clock: Clock;
  /** How long a change may wait for earlier changes, and then again for a quorum. */
  readonly timeoutMs: number;
  readonly electionMs: number;
  readonly throwIfStopped: (action: string) => void;
};

/** Carries out membership changes and leadership transfers, and turns the Raft core's refusals into errors. */
export class MembershipChanges {
  readonly #options: MembershipChangesOptions;

  constructor(options: MembershipChangesOptions) {
    this.#options = options;
  }

  /** Raft allows only one uncommitted membership change, so concurrent calls take effect one at a time. */
  async changeMembership(change: MembershipChange): Promise<void> {
    const { core, runner, timeoutMs, throwIfStopped } = this.#options;
    const action = `Cannot ${change.kind} coordinator "${change.id}"`;
    throwIfStopped(action);
    const { index, term } = await this.#propose(action, change);
    runner.wake();
    const isCommitted = await runner.until(() => core.commitIndex >= index, timeoutMs);
    throwIfStopped(action);
    if (!isCommitted)
      throw outcomeUnknownError(action, "a quorum of coordinators has not stored the change yet");
    if (core.termAt(index) !== term && core.termAt(index) !== null) {
      throw new ClusterduckError(
        "NOT_LEADER",
        `${action}: the leader changed, and the change was not applied`,
      );
    }
  }

  async transferLeadership(to: string | null): Promise<void> {
    const { core, electionMs, throwIfStopped } = this.#options;
    const action = "Cannot transfer leadership";
    throwIfStopped(action);
    const result = core.transferLeadership(to ?? undefined);
    if (!result.isAccepted) throw transferError(action, result.reason, to, core.leaderId);
    // The core itself gives up after one election timeout.
    const isDone = await this.#waitForNewLeader(electionMs * 2);
    throwIfStopped(action);
    if (isDone) return;
    throw new ClusterduckError("CONFLICT", `${action}: "${result.to}" did not take over in time`, {
      hint: "Try again, or choose another coordinator",
    });
  }

  /**
   * Tries to transfer leadership before a shutdown, so that the others need not wait for an election timeout (Raft
   * dissertation, section 3.10). The shutdown continues if the transfer fails.
   */
  async transferBeforeShutdown(): Promise<void> {
    const { core, electionMs } = this.#options;
    if (core.role === "leader" && core.transferLeadership().isAccepted) {
      await this.#waitForNewLeader(electionMs);
    }
  }

  /** Appends the change to the log. If this throws, the change had no effect. */
  async #propose(action: string, change: MembershipChange): Promise<LogPosition> {
    const { core, runner, clock, timeoutMs, throwIfStopped } = this.#options;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    for (;;) {
      const result = core.proposeMembership(change);
      if (result.isAccepted) return result.position;
      const remainingMs = deadlineMs - clock.monotonicMs();
      if (!TRANSIENT_REFUSALS.has(result.reason) || remainingMs <= 0)
        throw changeError(action, result.reason, core.leaderId);
      await runner.nextIteration(remainingMs);
      throwIfStopped(action);
    }
  }

  async #waitForNewLeader(timeoutMs: number): Promise<boolean> {
    const { core, runner, electionMs } = this.#options;
    runner.wake();
    if (!(await runner.until(() => core.role !== "leader" && core.leaderId !== null, timeoutMs)))
      return false;
    // The caller may stop this member next, and the new leader may need its acknowledgement for the first commit.
    await runner.until(() => core.termAt(core.commitIndex) === core.term, electionMs * FIRST_COMMIT_WAIT);
    return true;
  }
}

type RefusalText = readonly [problem: string, hint?: string];

const MEMBERSHIP_REFUSALS: Readonly<Record<Exclude<MembershipRefusal, "notLeader">, RefusalText>> = {
  transferring: ["a leadership transfer is in progress", "Try again in a moment"],
  tooManyUncommitted: [
    "too many changes are waiting for a quorum",
    "Try again when the coordinators have caught up",
  ],
  termNotCommitted: ["the leader was only just elected", "Try again in a moment"],
  changeInProgress: ["another membership change is in progress", "Try again in a moment"],
  alreadyMember: ["it is already a member", "Give the new coordinator a different ID"],
  notMember: ["it is not a member", "List the members: duckctl coordinators list"],
  alreadyVoter: ["it is already a voter"],
  notVoter: ["it is not a voter"],
  lastVoter: ["it is the only voter", "Add another coordinator first"],
  learnerLags: ["it has not caught up with the leader yet", "Try again when it has caught up"],
  quorumUnheard: ["the leader has not heard from enough voters yet", "Try again in a moment"],
  quorumAway: [
    "too few voters would be reachable for a quorum",
    "Start the coordinators that are down, or remove one of them first",
  ],
};

const TRANSFER_REFUSALS: Readonly<Record<Exclude<TransferRefusal, "notLeader">, RefusalText>> = {
  alreadyLeader: ["it is already the leader"],
  notVoter: ["it is not a voter", "Choose a voter from duckctl coordinators list"],
  notInContact: ["it is unreachable", "Start it, or choose another coordinator"],
};

function changeError(action: string, reason: MembershipRefusal, leaderId: string | null): ClusterduckError {
  if (reason === "notLeader") return notLeaderError(action, leaderId);
  return conflictError(action, MEMBERSHIP_REFUSALS[reason]);
}

/** The error for a refused transfer. @param to The requested successor, or null if the caller named none. */
function transferError(
  action: string,
  reason: TransferRefusal,
  to: string | null,
  leaderId: string | null,
): ClusterduckError {
  if (reason === "notLeader") return notLeaderError(action, leaderId);
  if (to === null)
    return conflictError(action, ["no other voter is reachable", "Start or add another coordinator first"]);
  return conflictError(`${action} to "${to}"`, TRANSFER_REFUSALS[reason]);
}

function notLeaderError(action: string, leaderId: string | null): ClusterduckError {
  const leader =
    leaderId === null ? "no leader is elected" : `the leader is "${leaderId}", not this coordinator`;
  return new ClusterduckError("NOT_LEADER", `${action}: ${leader}`, {
    hint: leaderId === null ? "Try again in a moment" : `Send the request to "${leaderId}"`,
  });
}

function conflictError(action: string, [problem, hint]: RefusalText): ClusterduckError {
  return new ClusterduckError("CONFLICT", `${action}: ${problem}`, hint === undefined ? {} : { hint });
}
