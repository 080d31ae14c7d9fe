import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { RAFT_DEFAULTS } from "../log/raft/config.js";
import { raiseFeatureLevel } from "../replica/replica-over-log.js";
import type { Replica } from "../replica/replica.js";
import type { MemberStatus, ReplicatedLog } from "../log/replicated-log.js";
import { assertAccepted } from "../state/context.js";
import type { MemberRecord } from "../state/model.js";
import type { RunningMember, TierMember } from "./identity.js";
import { removeMember } from "./remove-member.js";
import type { MemberHealth } from "./tier-health.js";
import { tierSecret } from "./tier-secret.js";
import type { TierWatch } from "./tier-watch.js";

type MemberKeeperOptions = {
  readonly self: () => RunningMember;
  /** Of the tier; a new one's leader gives it to the state. */
  readonly clusterId: string;
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership" | "status" | "changeMembership">;
  readonly watch: Pick<TierWatch, "members">;
  /** A voter that was silent for so long goes once another has taken its place, milliseconds; null: never. */
  readonly replaceDeadAfterMs: number | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

const LOOK_EVERY_MS = 500;
/** A learner that has caught up must have done so for this many looks. */
const LOOKS_BEFORE_PROMOTION = 2;
/** Heard this lately, milliseconds. */
const PRESENT_MS = 2_000;
/**
 * A coordinator that the state knows and the log does not is on its way in, or its removal was interrupted;
 * or the tier began again without it. After this long it is the latter. Milliseconds.
 */
const STRAY_MS = 60_000;

/** The leader's care for the members: names the tier, records what they tell, lets learners vote. */
export class MemberKeeper {
  readonly #options: MemberKeeperOptions;
  readonly #unsubscribe: () => void;
  readonly #caughtUp = new Map<string, number>();
  readonly #strayed = new Map<string, number>();
  #cancel: () => void = () => undefined;
  #isBusy = false;
  #isClosed = false;
  /** The same trouble again and again is one event. */
  #trouble = "";

  constructor(options: MemberKeeperOptions) {
    this.#options = options;
    this.#unsubscribe = options.log.onLeadership(() => void this.#look());
    this.#schedule();
    void this.#look();
  }

  /** Commits what a member tells of itself. @throws ClusterduckError CONFLICT when it may not be one. */
  async record(member: TierMember, token?: { readonly id: string }): Promise<void> {
    const { id, raftAddress, agentAddress, httpAddress, version, networkIdentity, diskId } = member;
    const { featureLevel = 0, sentinelAddress } = member;
    const places = { id, raftAddress, agentAddress, httpAddress };
    const told = {
      ...places,
      ...(sentinelAddress === undefined ? {} : { sentinelAddress }),
      version,
      networkIdentity,
      diskId,
      featureLevel,
    };
    const { replica } = this.#options;
    const known = replica.state.members.get(id);
    if (token === undefined && known !== undefined && isSame(known, told)) return;
    const isLeader = id === this.#options.self().id && this.#options.log.leadership().isLeader;
    const command = {
      type: "setMember",
      member: told,
      ...(isLeader ? { isLeader } : {}),
      ...(token === undefined ? {} : { token }),
    } as const;
    const { result } = await replica.propose(command, `coordinator:${id}`);
    assertAccepted(result);
  }

  /** The log, too, has to know where a member is reached. @throws as `ReplicatedLog.changeMembership`. */
  async place({ id, raftAddress }: Pick<TierMember, "id" | "raftAddress">): Promise<void> {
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

  #schedule(): void {
    if (this.#isClosed) return;
    this.#cancel();
    this.#cancel = this.#options.clock.after(LOOK_EVERY_MS, () => {
      this.#schedule();
      void this.#look();
    });
  }

  /** Never rejects. */
  async #look(): Promise<void> {
    const { log, logger } = this.#options;
    if (this.#isBusy || this.#isClosed || !log.leadership().isLeader) return;
    this.#isBusy = true;
    try {
      await this.#keep();
      this.#trouble = "";
    } catch (thrown) {
      const trouble = messageOf(thrown);
      if (trouble !== this.#trouble && !this.#isClosed)
        logger.warn("tier.members_not_kept", { message: trouble });
      this.#trouble = trouble;
    } finally {
      this.#isBusy = false;
    }
  }

  async #keep(): Promise<void> {
    const { replica, clusterId, self, log } = this.#options;
    if (replica.state.clusterId === "") await replica.propose({ type: "initialise", clusterId }, "leader");
    // Members prove with it that they are some.
    await tierSecret(replica, self().id);
    await this.record(self());
    await this.place(self());
    const { members, commitIndex } = log.status();
    // Whom the state does not know may be of any version.
    if (members.every(({ id }) => replica.state.members.has(id)))
      await raiseFeatureLevel(replica, this.#options.self().version, this.#options.logger);
    for (const member of members) {
      if (member.role === "learner" && this.#mayVote(member, commitIndex)) await this.#promote(member.id);
    }
    await this.#replaceDead();
    for (const id of this.#straysOf(members))
      await replica.propose({ type: "removeMember", memberId: id }, "leader");
  }

  #mayVote(member: MemberStatus, commitIndex: number): boolean {
    const lag = commitIndex - (member.matchIndex ?? 0);
    const isThere = member.silentMs !== null && member.silentMs < PRESENT_MS;
    const looks =
      isThere && lag <= RAFT_DEFAULTS.maxPromotionLag ? (this.#caughtUp.get(member.id) ?? 0) + 1 : 0;
    this.#caughtUp.set(member.id, looks);
    return looks >= LOOKS_BEFORE_PROMOTION;
  }

  async #promote(id: string): Promise<void> {
    const { log, logger } = this.#options;
    await log.changeMembership({ kind: "promote", id });
    this.#caughtUp.delete(id);
    logger.info("tier.member_promoted", { coordinator: id });
  }

  /** One at a time: the next look sees what the removal has made of the tier. */
  async #replaceDead(): Promise<void> {
    const { log, watch, replica, replaceDeadAfterMs, logger } = this.#options;
    if (replaceDeadAfterMs === null) return;
    const id = replacedMember(watch.members(), replaceDeadAfterMs);
    if (id === null) return;
    await removeMember({ log, replica }, id, "leader");
    logger.warn("tier.dead_member_removed", { coordinator: id, silent_for_ms: replaceDeadAfterMs });
  }

  #straysOf(members: readonly MemberStatus[]): readonly string[] {
    const { replica, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const strays = [...replica.state.members.values()].filter(
      ({ id, removedAtMs }) => removedAtMs === null && !members.some((each) => each.id === id),
    );
    for (const id of this.#strayed.keys())
      if (!strays.some((each) => each.id === id)) this.#strayed.delete(id);
    return strays.flatMap(({ id }) => {
      const sinceMs = this.#strayed.get(id) ?? nowMs;
      this.#strayed.set(id, sinceMs);
      return nowMs - sinceMs >= STRAY_MS ? [id] : [];
    });
  }
}

function isSame({ sinceMs: _since, removedAtMs, ...known }: MemberRecord, told: TierMember): boolean {
  return removedAtMs === null && isDeepStrictEqual({ featureLevel: 0, ...known }, { ...told });
}

/**
 * The dead voter that may go because another has taken its place; null: none.
 * With an even number of voters the last one adds nothing: four bear one failure, as three do. So a dead one among
 * an even number has been replaced, and leaving it there makes the next failure the one too many; a dead one among
 * an odd number stays, for it may come back.
 * Source for what an even number is worth: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 4.1.
 * @param members as the leader sees them.
 * @param deadAfterMs silence after which one counts as dead.
 */
export function replacedMember(members: readonly MemberHealth[], deadAfterMs: number): string | null {
  const voters = members.filter(({ role }) => role === "voter");
  if (voters.length % 2 === 1) return null;
  const silence = ({ silentMs }: MemberHealth): number => silentMs ?? 0;
  const dead = voters.filter((voter) => silence(voter) >= deadAfterMs);
  const [longest] = dead.sort((left, right) => silence(right) - silence(left));
  return longest?.id ?? null;
}
