import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { RaftCore } from "../raft/core.js";
import type { MembershipChange, MembershipRefusal } from "../raft/membership.js";
import type { TransferRefusal } from "../raft/ready.js";
import { outcomeUnknown } from "../log-errors.js";
import type { LogPosition } from "../replicated-log.js";
import type { RaftRunner } from "./raft-runner.js";

/** Why the members cannot change for a moment: who wants it to waits until they can. */
const PASSING: ReadonlySet<MembershipRefusal> = new Set([
  "transferring",
  "termNotCommitted",
  "changeInProgress",
]);

type TierChangesParts = {
  readonly core: RaftCore;
  readonly runner: RaftRunner;
  readonly clock: Clock;
  /** How long a change may wait for its turn, and then for a majority, milliseconds. */
  readonly timeoutMs: number;
  /** Election timeout, milliseconds. */
  readonly electionMs: number;
  /** @throws ClusterduckError when the log has stopped. */
  readonly refuseWhenStopped: (action: string) => void;
};

/** Other members, and another leader, for those who ask for them. */
export class TierChanges {
  readonly #parts: TierChangesParts;

  constructor(parts: TierChangesParts) {
    this.#parts = parts;
  }

  /**
   * As `ReplicatedLog.changeMembership`. Raft allows one change at a time, each committed before the next: those that
   * come together follow each other.
   */
  async changeMembership(change: MembershipChange): Promise<void> {
    const { core, runner, timeoutMs, refuseWhenStopped } = this.#parts;
    const action = `Cannot ${change.kind} coordinator "${change.id}"`;
    refuseWhenStopped(action);
    const { index, term } = await this.#take(action, change);
    runner.wake();
    const isDecided = await runner.until(() => core.commit >= index, timeoutMs);
    refuseWhenStopped(action);
    if (!isDecided) throw outcomeUnknown(action, "a quorum of coordinators has not stored the change yet");
    if (core.termAt(index) !== term && core.termAt(index) !== null) {
      throw new ClusterduckError(
        "NOT_LEADER",
        `${action}: the leader changed, and the change was not applied`,
      );
    }
  }

  /** As `ReplicatedLog.transferLeadership`. */
  async transferLeadership(to: string | null): Promise<void> {
    const { core, electionMs, refuseWhenStopped } = this.#parts;
    const action = "Cannot transfer leadership";
    refuseWhenStopped(action);
    const result = core.transferLeadership(to ?? undefined);
    if (!result.isAccepted) throw transferRefused(action, result.reason, to, core.leaderId);
    // The core itself gives up after one election timeout.
    const isDone = await this.#untilAnotherLeads(electionMs * 2);
    refuseWhenStopped(action);
    if (isDone) return;
    throw new ClusterduckError("CONFLICT", `${action}: "${result.to}" did not take over in time`, {
      hint: "Try again, or choose another coordinator",
    });
  }

  /**
   * A leader that goes hands over, so that the others need not miss it first (dissertation, section 3.10): it goes in
   * any case.
   */
  async leave(): Promise<void> {
    const { core, electionMs } = this.#parts;
    if (core.role === "leader" && core.transferLeadership().isAccepted) {
      await this.#untilAnotherLeads(electionMs);
    }
  }

  /** @throws ClusterduckError as `changeMembership`, when nothing of it has happened. */
  async #take(action: string, change: MembershipChange): Promise<LogPosition> {
    const { core, runner, clock, timeoutMs, refuseWhenStopped } = this.#parts;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    for (;;) {
      const result = core.proposeMembership(change);
      if (result.isAccepted) return result.position;
      const leftMs = deadlineMs - clock.monotonicMs();
      if (!PASSING.has(result.reason) || leftMs <= 0)
        throw changeRefused(action, result.reason, core.leaderId);
      await runner.until(() => this.#mayChange, leftMs);
      refuseWhenStopped(action);
    }
  }

  /** Whether nothing `PASSING` stands in the way of another change. */
  get #mayChange(): boolean {
    const { core } = this.#parts;
    const { membershipIndex, commit, transferringTo } = core.status();
    const isSettled = core.termAt(commit) === core.term && membershipIndex <= commit;
    return core.role !== "leader" || (isSettled && transferringTo === null);
  }

  #untilAnotherLeads(timeoutMs: number): Promise<boolean> {
    const { core, runner } = this.#parts;
    runner.wake();
    return runner.until(() => core.role !== "leader" && core.leaderId !== null, timeoutMs);
  }
}

type Words = readonly [problem: string, hint?: string];

const MEMBERSHIP: Readonly<Record<Exclude<MembershipRefusal, "notLeader">, Words>> = {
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
  quorumAway: [
    "too few voters would be reachable for a quorum",
    "Start the coordinators that are down, or remove one of them first",
  ],
};

const TRANSFER: Readonly<Record<Exclude<TransferRefusal, "notLeader">, Words>> = {
  alreadyLeader: ["it is already the leader"],
  notVoter: ["it is not a voter", "Choose a voter from duckctl coordinators list"],
  notInContact: ["it is unreachable", "Start it, or choose another coordinator"],
};

/** Nothing of the change has happened. */
function changeRefused(action: string, reason: MembershipRefusal, leaderId: string | null): ClusterduckError {
  if (reason === "notLeader") return notLeader(action, leaderId);
  return conflict(action, MEMBERSHIP[reason]);
}

/** @param to null: nobody in particular was asked for. */
function transferRefused(
  action: string,
  reason: TransferRefusal,
  to: string | null,
  leaderId: string | null,
): ClusterduckError {
  if (reason === "notLeader") return notLeader(action, leaderId);
  if (to === null)
    return conflict(action, ["no other voter is reachable", "Start or add another coordinator first"]);
  return conflict(`${action} to "${to}"`, TRANSFER[reason]);
}

function notLeader(action: string, leaderId: string | null): ClusterduckError {
  const leader =
    leaderId === null ? "no leader is elected" : `the leader is "${leaderId}", not this coordinator`;
  return new ClusterduckError("NOT_LEADER", `${action}: ${leader}`, {
    hint: leaderId === null ? "Try again in a moment" : `Send the request to "${leaderId}"`,
  });
}

function conflict(action: string, [problem, hint]: Words): ClusterduckError {
  return new ClusterduckError("CONFLICT", `${action}: ${problem}`, hint === undefined ? {} : { hint });
}
