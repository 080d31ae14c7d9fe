import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../common/async/clock.js";
import { repeatEvery } from "../../common/async/repeat.js";
import { serialQueue } from "../../common/async/serial-queue.js";
import { messageOf } from "../../common/errors.js";
import { RepeatFilter } from "../../common/logging/failure-log-throttle.js";
import type { Logger } from "../../common/logging/logger.js";
import { RAFT_DEFAULTS } from "../log/raft/config.js";
import { raiseFeatureLevel } from "../replica/feature-level.js";
import type { RaiseOptions } from "../replica/feature-level.js";
import type { Replica } from "../replica/replica.js";
import type { MemberStatus, ReplicatedLog } from "../log/replicated-log.js";
import { assertAccepted } from "../replica/replica.js";
import type { MemberRecord } from "../state/tier/model.js";
import type { RunningMember, TierMember } from "./identity.js";
import { removeMember } from "./remove-member.js";
import type { MemberHealth } from "./health/tier-health.js";
import { ensureTierSecret } from "./credentials/tier-secret.js";
import type { TierWatch } from "./health/tier-watch.js";

type MembershipReconcilerOptions = Pick<RaiseOptions, "parseConfig"> & {
  readonly self: () => RunningMember;
  /** The installation's ID. The first leader of a new tier commits it to the state. */
  readonly clusterId: string;
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership" | "status" | "changeMembership">;
  readonly watch: Pick<TierWatch, "members">;
  /** A voter that is silent for this long is removed once it has a replacement. Null if never. */
  readonly replaceDeadAfterMs: number | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

const RECONCILE_EVERY_MS = 500;
/** A learner must stay caught up for this many consecutive rounds. */
const ROUNDS_BEFORE_PROMOTION = 2;
const LEARNER_SILENCE_MAX_MS = 2_000;
/**
 * An orphan is in the replicated state but not among the log's members. It may be joining. After this time, its removal
 * must have been interrupted or the tier recovered without it, so it is removed.
 */
const ORPHAN_TIMEOUT_MS = 60_000;

/** Runs on the leader: initializes the tier, records members, promotes learners and removes replaced voters. */
export class MembershipReconciler {
  readonly #options: MembershipReconcilerOptions;
  readonly #unsubscribe: () => void;
  readonly #caughtUpRounds = new Map<string, number>();
  readonly #orphanedSinceMs = new Map<string, number>();
  readonly #cancel: () => void;
  #isBusy = false;
  #isClosed = false;
  readonly #failures = new RepeatFilter();

  constructor(options: MembershipReconcilerOptions) {
    this.#options = options;
    this.#unsubscribe = options.log.onLeadership(() => void this.#tick());
    this.#cancel = repeatEvery(options.clock, RECONCILE_EVERY_MS, () => void this.#tick());
    void this.#tick();
  }

  /** Commits a member's description of itself. @throws ClusterduckError CONFLICT if it may not be a member. */
  async record(
    member: TierMember,
    {
      token,
      isRejoin = false,
    }: { readonly token?: { readonly id: string }; readonly isRejoin?: boolean } = {},
  ): Promise<void> {
    const { id, raftAddress, agentAddress, httpAddress, version, networkIdentity, diskId } = member;
    const { featureLevel = 0, sentinelAddress } = member;
    const addresses = { id, raftAddress, agentAddress, httpAddress };
    const reported = {
      ...addresses,
      ...(sentinelAddress === undefined ? {} : { sentinelAddress }),
      version,
      networkIdentity,
      diskId,
      featureLevel,
    };
    const { replica } = this.#options;
    const known = replica.state.members.get(id);
    if (token === undefined && known !== undefined && isRecordCurrent(known, reported)) return;
    const isLeader = id === this.#options.self().id && this.#options.log.leadership().isLeader;
    const command = {
      type: "setMember",
      member: reported,
      ...(isLeader ? { isLeader } : {}),
      ...(token === undefined ? {} : { token }),
      ...(isRejoin ? { isRejoin } : {}),
    } as const;
    const { result } = await replica.propose(command, `coordinator:${id}`);
    assertAccepted(result);
  }

  /** Runs admissions one at a time, so that two coordinators with one ID cannot interleave their steps. */
  readonly inTurn = serialQueue();

  /** Updates a member's Raft address in the log. @throws the same as `ReplicatedLog.changeMembership`. */
  async updateAddress({ id, raftAddress }: Pick<TierMember, "id" | "raftAddress">): Promise<void> {
    const { log } = this.#options;
    const member = log.status().members.find((each) => each.id === id);
    if (member !== undefined && member.address !== raftAddress)
      await log.changeMembership({ kind: "move", id, address: raftAddress });
  }

  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    this.#cancel();
  }

  /** On the leader, runs one reconciliation round unless one is in progress. Never rejects. */
  async #tick(): Promise<void> {
    const { log, logger } = this.#options;
    if (this.#isBusy || this.#isClosed || !log.leadership().isLeader) return;
    this.#isBusy = true;
    try {
      await this.#reconcile();
      this.#failures.reset();
    } catch (thrown) {
      const message = messageOf(thrown);
      if (this.#failures.isNew(message) && !this.#isClosed) logger.warn("tier.members_not_kept", { message });
    } finally {
      this.#isBusy = false;
    }
  }

  async #reconcile(): Promise<void> {
    const { replica, clusterId, self, log, logger } = this.#options;
    if (replica.state.clusterId === "") await replica.propose({ type: "initialise", clusterId }, "leader");
    // Membership proofs are derived from this secret.
    await ensureTierSecret(replica, self().id);
    await this.record(self());
    await this.updateAddress(self());
    const { members, commitIndex } = log.status();
    // A member that is not recorded yet may run any version.
    if (members.every(({ id }) => replica.state.members.has(id)))
      await raiseFeatureLevel({ ...this.#options, version: self().version });
    for (const member of members) {
      if (member.role !== "learner" || !this.#isReadyToVote(member, commitIndex)) continue;
      await log.changeMembership({ kind: "promote", id: member.id });
      this.#caughtUpRounds.delete(member.id);
      logger.info("tier.member_promoted", { coordinator: member.id });
    }
    await this.#removeReplacedVoter();
    for (const id of this.#trackOrphans(members))
      await replica.propose({ type: "removeMember", memberId: id }, "leader");
  }

  #isReadyToVote(member: MemberStatus, commitIndex: number): boolean {
    const lag = commitIndex - (member.matchIndex ?? 0);
    const isResponding = member.silentMs !== null && member.silentMs < LEARNER_SILENCE_MAX_MS;
    const rounds =
      isResponding && lag <= RAFT_DEFAULTS.maxPromotionLag
        ? (this.#caughtUpRounds.get(member.id) ?? 0) + 1
        : 0;
    this.#caughtUpRounds.set(member.id, rounds);
    return rounds >= ROUNDS_BEFORE_PROMOTION;
  }

  /** Removes at most one dead voter, so that the next round sees the new number of voters. */
  async #removeReplacedVoter(): Promise<void> {
    const { log, watch, replica, replaceDeadAfterMs, logger } = this.#options;
    if (replaceDeadAfterMs === null) return;
    const id = replacedMember(watch.members(), replaceDeadAfterMs);
    if (id === null) return;
    await removeMember({ log, replica }, id, "leader");
    logger.warn("tier.dead_member_removed", { coordinator: id, silent_for_ms: replaceDeadAfterMs });
  }

  /** Updates when each orphan was first seen, and returns those that have timed out. */
  #trackOrphans(members: readonly MemberStatus[]): readonly string[] {
    const { replica, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const orphans = [...replica.state.members.values()].filter(
      ({ id, removedAtMs }) => removedAtMs === null && !members.some((each) => each.id === id),
    );
    for (const id of this.#orphanedSinceMs.keys())
      if (!orphans.some((each) => each.id === id)) this.#orphanedSinceMs.delete(id);
    return orphans.flatMap(({ id }) => {
      const sinceMs = this.#orphanedSinceMs.get(id) ?? nowMs;
      this.#orphanedSinceMs.set(id, sinceMs);
      return nowMs - sinceMs >= ORPHAN_TIMEOUT_MS ? [id] : [];
    });
  }
}

function isRecordCurrent(
  { sinceMs: _since, rejoinIndex: _index, removedAtMs, ...known }: MemberRecord,
  reported: TierMember,
): boolean {
  return removedAtMs === null && isDeepStrictEqual({ featureLevel: 0, ...known }, { ...reported });
}

/**
 * Returns the dead voter that has been replaced and can be removed, or null. Four voters tolerate no more failures than
 * three. So a dead voter in an even number has a replacement, and keeping it would make the next failure lose the
 * quorum. A dead voter in an odd number stays, because it may return.
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 4.1.
 * @param members As the leader sees them.
 */
export function replacedMember(members: readonly MemberHealth[], deadAfterMs: number): string | null {
  const voters = members.filter(({ role }) => role === "voter");
  if (voters.length % 2 === 1) return null;
  const silence = ({ silentMs }: MemberHealth): number => silentMs ?? 0;
  const dead = voters.filter((voter) => silence(voter) >= deadAfterMs);
  const [longest] = dead.sort((left, right) => silence(right) - silence(left));
  return longest?.id ?? null;
}
