import type { Clock } from "../../../common/async/clock.js";
import { repeatEvery } from "../../../common/async/repeat.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { majorityOf } from "../../../common/model/majority.js";
import type { CommitMonitor } from "../../replica/commit-monitor.js";
import type { FreeSpaceMonitor } from "../../log/embedded/free-space-monitor.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import {
  describeConsequence,
  describeMissing,
  describeNoLeader,
  memberHealthOf,
  isImpaired,
  isMajorityMissing,
  MISSING_AFTER_MS,
  quorumStatusOf,
} from "./tier-health.js";
import type { MemberHealth, SelfReport } from "./tier-health.js";

export type TierWatchOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership" | "status">;
  readonly commits?: Pick<CommitMonitor, "trouble">;
  /** Warns of low disk space. Null if the log is not on this host's disk. */
  readonly space?: Pick<FreeSpaceMonitor, "warning"> | null;
  /** Called at every poll that finds no leader, or a member that is missing, is joining or has a problem. */
  readonly onTrouble?: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type NoLeaderReport = {
  readonly message: string;
  readonly hint: string;
  readonly consequence: string;
};

const POLL_MS = 1_000;
/** A gap this long between two polls means that this process was stalled. */
const STALL_MIN_MS = POLL_MS + 250;
/** For this long after a stall, the process may still be reading messages that were queued during it. */
const CATCHING_UP_MS = 500;
/** Coordinators that restart together are back within this time, so calls should wait for them. */
const RESTART_GRACE_MS = 1_000;

/** Tracks which coordinators are missing and whether there is a leader, and logs changes. */
export class TierWatch {
  readonly #options: TierWatchOptions;
  readonly #unsubscribe: () => void;
  readonly #cancel: () => void;
  /** Monotonic time at which the current leadership, or leaderless period, began. */
  #sinceMs: number;
  #leaderId: string | null;
  /** Monotonic time of the last contact with the previous leader. Null if there was none. */
  #lastContactMs: number | null = null;
  #polledAtMs: number;
  /** The last stall of this process. Messages read before `untilMs` may be as old as `sinceMs`. */
  #lastStall = { sinceMs: 0, untilMs: 0 };
  #isLossLogged = false;
  /** Whether each missing member was logged. Key: member ID. */
  #missing: ReadonlyMap<string, boolean> = new Map();
  /** The problems seen at the previous poll, and whether each was logged. */
  #problems: ReadonlyMap<string, boolean> = new Map();
  #reportSource: (id: string) => SelfReport = () => ({});

  constructor(options: TierWatchOptions) {
    this.#options = options;
    this.#sinceMs = options.clock.monotonicMs();
    this.#polledAtMs = this.#sinceMs;
    this.#leaderId = options.log.leadership().leaderId;
    this.#unsubscribe = options.log.onLeadership(() => this.#onLeadership());
    this.#cancel = repeatEvery(options.clock, POLL_MS, () => this.#poll());
  }

  /** Sets the source of the other coordinators' reports. Only the leader receives them. */
  setReportSource(source: (id: string) => SelfReport): void {
    this.#reportSource = source;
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
    const leadership = log.leadership();
    const { members: peers, storeSilentMs } = log.status();
    const reportOf = (member: string): SelfReport => {
      if (member === id) return this.ownReport();
      return leadership.isLeader ? this.#reportSource(member) : {};
    };
    const all = memberHealthOf({ selfId: id, leadership, peers, sinceMs: this.leadershipMs(), reportOf });
    if (storeSilentMs === undefined || leadership.leaderId !== null) return all;
    // Members see each other only through etcd, and having no leader means that etcd is failing.
    return all.map((each) =>
      each.isSelf ? each : { ...each, state: "unknown", silentMs: null, unheardMs: null },
    );
  }

  /** How long the current leadership, or leaderless period, has lasted. */
  leadershipMs(): number {
    return this.#options.clock.monotonicMs() - this.#sinceMs;
  }

  /** Describes the missing members for operators. Empty if no member is known to be missing. */
  missingSummary(): string {
    return describeMissing(this.members(), this.#options.clock.wallMs());
  }

  noLeaderReport(): NoLeaderReport {
    const { id, log, clock } = this.#options;
    const { term } = log.leadership();
    const members = this.#electors();
    const explanation = describeNoLeader(members, { term, selfId: id, nowMs: clock.wallMs() });
    return { ...explanation, consequence: describeConsequence(members, id) };
  }

  /** Whether waiting for a leader is pointless: a majority is missing, and for longer than a restart takes. */
  isQuorumLost(): boolean {
    const isPastGrace = this.#leaderId === null && this.leadershipMs() >= RESTART_GRACE_MS;
    return isPastGrace && isMajorityMissing(this.#electors());
  }

  /** Unix time of the last contact with a leader that had a quorum (the state's age). Null if never. */
  knownAtMs(): number | null {
    const { clock } = this.#options;
    const lostAgoMs = this.#lastContactMs === null ? null : clock.monotonicMs() - this.#lastContactMs;
    const agoMs = this.#leaderId === null ? lostAgoMs : this.#contactAgeMs();
    return agoMs === null ? null : Math.round(clock.wallMs() - agoMs);
  }

  /** The error for a call that needs a leader while there is none. */
  noLeader(): ClusterduckError {
    const { message, hint } = this.noLeaderReport();
    const { answering, needed } = quorumStatusOf(this.#electors());
    // With a quorum reachable, a retry will succeed after the election.
    return new ClusterduckError(answering >= needed ? "NOT_LEADER" : "UNREACHABLE", message, hint);
  }

  /** The members that an election depends on. With etcd, only this coordinator. */
  #electors(): readonly MemberHealth[] {
    const usesEtcd = this.#options.log.status().storeSilentMs !== undefined;
    return this.members().filter(({ isSelf }) => isSelf || !usesEtcd);
  }

  close(): void {
    this.#unsubscribe();
    this.#cancel();
  }

  #onLeadership(): void {
    const { leaderId, term, isLeader } = this.#options.log.leadership();
    if (leaderId === this.#leaderId) return;
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#leaderId !== null) this.#lastContactMs = nowMs - this.#contactAgeMs();
    this.#leaderId = leaderId;
    this.#sinceMs = nowMs;
    if (leaderId === null) return;
    this.#isLossLogged = false;
    this.#options.logger.info("tier.leader", { leader: leaderId, term, is_self: isLeader });
  }

  /** Time since the last message from the leader or, on the leader, from a majority. */
  #contactAgeMs(): number {
    const { id, log } = this.#options;
    const { members, storeSilentMs } = log.status();
    if (storeSilentMs !== undefined) return this.#adjustForStall(storeSilentMs);
    const silences = members
      .filter(({ role }) => role === "voter")
      .map((peer) => (peer.id === id ? 0 : (peer.silentMs ?? Infinity)))
      .sort((left, right) => left - right);
    const leaderSilentMs = members.find((peer) => peer.id === this.#leaderId)?.silentMs ?? 0;
    if (this.#leaderId !== id) return this.#adjustForStall(leaderSilentMs);
    // A single voter is always up to date.
    if (silences.length <= 1) return 0;
    const majoritySilentMs = silences[majorityOf(silences.length) - 1] ?? 0;
    return Math.min(this.#adjustForStall(majoritySilentMs), this.leadershipMs());
  }

  /** A message read just after a stall may have been queued throughout it, so it counts as that old. */
  #adjustForStall(silentMs: number): number {
    const nowMs = this.#options.clock.monotonicMs();
    const isStalled = nowMs - this.#polledAtMs > STALL_MIN_MS;
    const { sinceMs, untilMs } = isStalled
      ? { sinceMs: this.#polledAtMs, untilMs: Infinity }
      : this.#lastStall;
    return nowMs - silentMs < untilMs ? Math.max(silentMs, nowMs - sinceMs) : silentMs;
  }

  #poll(): void {
    const { clock, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#polledAtMs > STALL_MIN_MS)
      this.#lastStall = { sinceMs: this.#polledAtMs, untilMs: nowMs + CATCHING_UP_MS };
    this.#polledAtMs = nowMs;
    const members = this.members();
    const hasTrouble = ({ state, trouble, problem, role }: MemberHealth): boolean =>
      state === "missing" || role !== "voter" || (trouble ?? problem) !== undefined;
    if (this.#leaderId === null || members.some(hasTrouble)) this.#options.onTrouble?.();
    this.#logMissing(members);
    this.#logProblems(members);
    const isLeaderLost = this.#leaderId === null && this.leadershipMs() > MISSING_AFTER_MS;
    if (!isLeaderLost || this.#isLossLogged) return;
    this.#isLossLogged = true;
    const { answering, voters, needed } = quorumStatusOf(members);
    const { message, hint, consequence } = this.noLeaderReport();
    logger.error("tier.no_leader", {
      message: `${message}. ${consequence}`,
      hint,
      answering,
      voters,
      needed,
    });
  }

  /** Logs each problem once, at the second poll that sees it, because a single report may be stale. */
  #logProblems(members: readonly MemberHealth[]): void {
    const { logger } = this.#options;
    const seen = new Map<string, boolean>();
    for (const { id, problem, trouble, warning } of members) {
      // A fault's message has changing numbers, so its start time identifies it.
      for (const [key, issue] of [
        [`${id} ${problem?.message ?? ""}`, problem],
        [`${id} ${trouble?.kind ?? ""} ${trouble?.sinceMs ?? ""}`, trouble],
        [`${id} warning ${warning?.sinceMs ?? ""}`, warning],
      ] as const) {
        if (issue === undefined) continue;
        const wasLogged = this.#problems.get(key);
        if (wasLogged === false) {
          const { message, hint } = issue;
          logger.warn("tier.member_problem", { coordinator: id, message, hint });
        }
        seen.set(key, wasLogged !== undefined);
      }
    }
    this.#problems = seen;
  }

  #logMissing(members: readonly MemberHealth[]): void {
    const { logger, clock } = this.#options;
    const missing = new Map<string, boolean>();
    for (const member of members) {
      const { id, address, state } = member;
      const isLogged = this.#missing.get(id);
      const silentMs = member.silentMs ?? 0;
      // A restart causes a short absence, which is not logged.
      const isLong = state === "missing" && silentMs >= MISSING_AFTER_MS;
      // A member whose state became unknown is not back yet.
      if (state !== "answers" && !isLong && isLogged !== undefined) missing.set(id, isLogged);
      if (state === "answers" && isLogged !== undefined) logger.info("tier.member_back", { coordinator: id });
      if (!isLong) continue;
      // An impaired member reports its own problem. It is logged as missing only if it stops reporting.
      const isNew = isLogged !== true && !isImpaired(member);
      const since = new Date(clock.wallMs() - silentMs).toISOString();
      if (isNew) logger.warn("tier.member_missing", { coordinator: id, address, since });
      missing.set(id, isNew || isLogged === true);
    }
    this.#missing = missing;
  }
}
