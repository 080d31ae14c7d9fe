import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { majorityOf } from "../../common/model/majority.js";
import type { CommitWatch } from "../replica/commit-watch.js";
import type { FreeSpaceWatch } from "../log/embedded/free-space-watch.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import {
  describeConsequence,
  describeMissing,
  describeNoLeader,
  healthOf,
  isHeldUp,
  isMajorityAway,
  MISSING_AFTER_MS,
  quorumOf,
} from "./tier-health.js";
import type { MemberHealth, SelfReport } from "./tier-health.js";

export type TierWatchOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership" | "status">;
  readonly commits?: Pick<CommitWatch, "trouble">;
  /** Null: the log is not on this host's disk. */
  readonly space?: Pick<FreeSpaceWatch, "warning"> | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type NoLeaderWords = {
  readonly message: string;
  readonly hint: string;
  /** What that means until it has ended. */
  readonly consequence: string;
};

const LOOK_EVERY_MS = 500;
/** A look that is so late means that this process stood still. Milliseconds. */
const STOOD_STILL_MS = 2 * LOOK_EVERY_MS;
/** For so long afterwards it may still be reading what others had sent meanwhile. Milliseconds. */
const CATCHING_UP_MS = 500;
/** Coordinators that are restarted together are back after this time, and a call had better wait. Milliseconds. */
const RESTART_MS = 1_000;

/** Keeps an eye on the other coordinators: who is missing since when, and whether anybody leads. */
export class TierWatch {
  readonly #options: TierWatchOptions;
  readonly #unsubscribe: () => void;
  #cancel: () => void;
  /** Monotonic milliseconds at which the present leadership, or the lack of it, began. */
  #sinceMs: number;
  #leaderId: string | null;
  /** Monotonic milliseconds at which a leader with a majority was last known; null: not yet, or one is known now. */
  #touchedAtMs: number | null = null;
  /** Monotonic milliseconds. */
  #lookedAtMs: number;
  /** The last time that this process stood still: what it heard until `untilMs` may be as old as `sinceMs`. */
  #still = { sinceMs: 0, untilMs: 0 };
  #isLossTold = false;
  /** Whether it was told, by member. */
  #missing: ReadonlyMap<string, boolean> = new Map();
  /** By member and what is wrong, what was seen at the look before, and whether it was told. */
  #problems: ReadonlyMap<string, boolean> = new Map();
  #heardReport: (id: string) => SelfReport = () => ({});

  constructor(options: TierWatchOptions) {
    this.#options = options;
    this.#sinceMs = options.clock.monotonicMs();
    this.#lookedAtMs = this.#sinceMs;
    this.#leaderId = options.log.leadership().leaderId;
    this.#unsubscribe = options.log.onLeadership(() => this.#follow());
    this.#cancel = options.clock.after(LOOK_EVERY_MS, () => this.#look());
  }

  /** Sets the source of the other coordinators' reports. Only the leader receives them. */
  hearReports(heard: (id: string) => SelfReport): void {
    this.#heardReport = heard;
  }

  /** What this coordinator reports about itself. A fault that the log has identified comes before a stalled commit. */
  ownReport(): SelfReport {
    const { log, commits, space } = this.#options;
    const trouble = log.status().trouble ?? commits?.trouble ?? null;
    const warning = trouble?.kind === "disk-full" ? null : (space?.warning ?? null);
    return { ...(trouble !== null && { trouble }), ...(warning !== null && { warning }) };
  }

  /** All members, sorted by id. */
  members(): readonly MemberHealth[] {
    const { id, log } = this.#options;
    const [leadership, { members: peers, storeSilentMs }] = [log.leadership(), log.status()];
    const reportOf = (member: string): SelfReport => {
      if (member === id) return this.ownReport();
      return leadership.isLeader ? this.#heardReport(member) : {};
    };
    const all = healthOf({ selfId: id, leadership, peers, sinceMs: this.leadershipMs(), reportOf });
    if (storeSilentMs === undefined || leadership.leaderId !== null) return all;
    // They know of each other by the store alone, and where nobody leads it is the store that fails.
    return all.map((each) =>
      each.isSelf ? each : { ...each, state: "unknown", silentMs: null, unheardMs: null },
    );
  }

  /** For how long the present leader leads, or nobody does, milliseconds. */
  leadershipMs(): number {
    return this.#options.clock.monotonicMs() - this.#sinceMs;
  }

  /** Those that are missing, in words; empty: none that this coordinator knows of. */
  missingWords(): string {
    return describeMissing(this.members(), this.#options.clock.wallMs());
  }

  noLeaderWords(): NoLeaderWords {
    const { id, log, clock } = this.#options;
    const { term } = log.leadership();
    const members = this.#electors();
    const words = describeNoLeader(members, { term, selfId: id, nowMs: clock.wallMs() });
    return { ...words, consequence: describeConsequence(members, id) };
  }

  /** Whether nobody leads and it is in vain to wait for somebody who does: a majority is away, and not just now. */
  isLeaderInVain(): boolean {
    const isOver = this.#leaderId === null && this.leadershipMs() >= RESTART_MS;
    return isOver && isMajorityAway(this.#electors());
  }

  /**
   * When this coordinator was last in touch with a leader that had a majority, Unix milliseconds: what it knows is as
   * old as that. Null: not since its start.
   */
  knownAtMs(): number | null {
    const { clock } = this.#options;
    const agoMs = this.#leaderId === null ? this.#lostTouch() : this.#touchMs();
    return agoMs === null ? null : Math.round(clock.wallMs() - agoMs);
  }

  noLeader(): ClusterduckError {
    const { message, hint } = this.noLeaderWords();
    const { answering, needed } = quorumOf(this.#electors());
    // With a majority there, asking again helps by itself.
    return new ClusterduckError(answering >= needed ? "NOT_LEADER" : "UNREACHABLE", message, { hint });
  }

  /** Those that matter for whether somebody leads. */
  #electors(): readonly MemberHealth[] {
    const isShared = this.#options.log.status().storeSilentMs !== undefined;
    return this.members().filter(({ isSelf }) => isSelf || !isShared);
  }

  close(): void {
    this.#unsubscribe();
    this.#cancel();
  }

  #follow(): void {
    const { leaderId, term, isLeader } = this.#options.log.leadership();
    if (leaderId === this.#leaderId) return;
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#leaderId !== null) this.#touchedAtMs = nowMs - this.#touchMs();
    this.#leaderId = leaderId;
    this.#sinceMs = nowMs;
    if (leaderId === null) return;
    this.#isLossTold = false;
    this.#options.logger.info("tier.leader", { leader: leaderId, term, is_self: isLeader });
  }

  /** Milliseconds since the leader that is known was heard; of a leader itself, since it heard a majority. */
  #touchMs(): number {
    const { id, log } = this.#options;
    const { members, storeSilentMs } = log.status();
    if (storeSilentMs !== undefined) return this.#sinceSent(storeSilentMs);
    const silences = members
      .filter(({ role }) => role === "voter")
      .map((peer) => (peer.id === id ? 0 : (peer.silentMs ?? Infinity)))
      .sort((left, right) => left - right);
    const ofLeader = members.find((peer) => peer.id === this.#leaderId)?.silentMs ?? 0;
    if (this.#leaderId !== id) return this.#sinceSent(ofLeader);
    // Whoever decides alone misses nothing.
    if (silences.length <= 1) return 0;
    const ofMajority = silences[majorityOf(silences.length) - 1] ?? 0;
    return Math.min(this.#sinceSent(ofMajority), this.leadershipMs());
  }

  /** What was heard just after this process stood still had been waiting for it. */
  #sinceSent(silentMs: number): number {
    const nowMs = this.#options.clock.monotonicMs();
    const isStillNow = nowMs - this.#lookedAtMs > STOOD_STILL_MS;
    const { sinceMs, untilMs } = isStillNow ? { sinceMs: this.#lookedAtMs, untilMs: Infinity } : this.#still;
    return nowMs - silentMs < untilMs ? Math.max(silentMs, nowMs - sinceMs) : silentMs;
  }

  #lostTouch(): number | null {
    return this.#touchedAtMs === null ? null : this.#options.clock.monotonicMs() - this.#touchedAtMs;
  }

  #look(): void {
    const { clock, logger } = this.#options;
    this.#cancel = clock.after(LOOK_EVERY_MS, () => this.#look());
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#lookedAtMs > STOOD_STILL_MS)
      this.#still = { sinceMs: this.#lookedAtMs, untilMs: nowMs + CATCHING_UP_MS };
    this.#lookedAtMs = nowMs;
    const members = this.members();
    this.#tellMissing(members);
    this.#tellProblems(members);
    const isLost = this.#leaderId === null && this.leadershipMs() > MISSING_AFTER_MS;
    if (!isLost || this.#isLossTold) return;
    this.#isLossTold = true;
    const { answering, voters, needed } = quorumOf(members);
    const { message, hint, consequence } = this.noLeaderWords();
    logger.error("tier.no_leader", {
      message: `${message}. ${consequence}`,
      hint,
      answering,
      voters,
      needed,
    });
  }

  /** Once each, as long as it lasts; not before a second look, for one message alone may be an old one. */
  #tellProblems(members: readonly MemberHealth[]): void {
    const { logger } = this.#options;
    const seen = new Map<string, boolean>();
    for (const { id, problem, trouble, warning } of members) {
      // A trouble's words count bytes and seconds: it is another one when it began at another time.
      for (const [key, found] of [
        [`${id} ${problem?.message ?? ""}`, problem],
        [`${id} ${trouble?.kind ?? ""} ${trouble?.sinceMs ?? ""}`, trouble],
        [`${id} warning ${warning?.sinceMs ?? ""}`, warning],
      ] as const) {
        if (found === undefined) continue;
        const before = this.#problems.get(key);
        if (before === false) {
          const { message, hint } = found;
          logger.warn("tier.member_problem", { coordinator: id, message, hint });
        }
        seen.set(key, before !== undefined);
      }
    }
    this.#problems = seen;
  }

  #tellMissing(members: readonly MemberHealth[]): void {
    const { logger, clock } = this.#options;
    const missing = new Map<string, boolean>();
    for (const member of members) {
      const { id, address, state } = member;
      const isTold = this.#missing.get(id);
      const silentMs = member.silentMs ?? 0;
      // One that is restarted is away for a moment.
      const isLong = state === "missing" && silentMs >= MISSING_AFTER_MS;
      // Whoever this coordinator does not hear from any more is not back for that.
      if (state !== "answers" && !isLong && isTold !== undefined) missing.set(id, isTold);
      if (state === "answers" && isTold !== undefined) logger.info("tier.member_back", { coordinator: id });
      if (!isLong) continue;
      // One that is there says itself what is wrong; should it fall silent altogether, that is told then.
      const isNew = isTold !== true && !isHeldUp(member);
      const since = new Date(clock.wallMs() - silentMs).toISOString();
      if (isNew) logger.warn("tier.member_missing", { coordinator: id, address, since });
      missing.set(id, isNew || isTold === true);
    }
    this.#missing = missing;
  }
}
