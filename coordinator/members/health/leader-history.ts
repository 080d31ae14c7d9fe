import type { Clock } from "../../../common/async/clock.js";
import { repeatWithPause } from "../../../common/async/repeat.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { formatUtcTime } from "../../../common/text/time-format.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { Replica } from "../../replica/replica.js";
import type { Command } from "../../state/commands.js";
import { allows } from "../../state/features.js";
import { isUnreportedOutage } from "../../state/tier/leaders.js";
import type { TierWatch } from "./tier-watch.js";

export type LeaderHistoryOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "status">;
  readonly replica: Replica;
  readonly watch: Pick<TierWatch, "members" | "leadershipMs" | "knownAtMs">;
  readonly clock: Clock;
  readonly logger: Logger;
};

const POLL_MS = 500;
/** A shorter leadership is not recorded. */
const SETTLED_MS = 1_000;
/** With this many leader changes in the window, only a much longer leadership is recorded. */
const FLAPPING_LEADERS = 5;
const FLAPPING_WINDOW_MS = 600_000;
const SETTLED_WHEN_FLAPPING_MS = 60_000;

/** A period without a leader, as this coordinator observed it. Times are Unix milliseconds. */
type Outage = {
  readonly fromMs: number;
  readonly missing: Map<string, { fromMs: number; untilMs: number | null }>;
};

/**
 * Records leader changes and losses of quorum in the log. Writing needs a leader, so both are recorded afterwards: the
 * change by the new leader, and the outage by the coordinators that observed it.
 */
export class LeaderHistory {
  readonly close: () => void;
  readonly #options: LeaderHistoryOptions;
  #outage: Outage | null = null;
  #previousLeaderId: string | null = null;
  #leaderId: string | null = null;
  /** Why the previous leader stopped leading. Set only if this coordinator took over. */
  #changeReason = "";

  constructor(options: LeaderHistoryOptions) {
    this.#options = options;
    this.close = repeatWithPause(options.clock, POLL_MS, () => {
      this.#trackLeader();
      return this.#recordNext();
    });
  }

  #trackLeader(): void {
    const { log, id } = this.#options;
    const { leaderId } = log.leadership();
    if (leaderId === null) this.#trackOutage();
    else if (leaderId !== this.#leaderId) {
      this.#previousLeaderId = this.#leaderId;
      this.#leaderId = leaderId;
      this.#changeReason = leaderId === id ? this.#reasonForChange(this.#previousLeaderId) : "";
    }
  }

  #trackOutage(): void {
    const { watch, clock } = this.#options;
    const nowMs = clock.wallMs();
    const fromMs = watch.knownAtMs();
    // A coordinator that started during the outage does not know when it began.
    if (fromMs === null) return;
    this.#outage ??= { fromMs, missing: new Map() };
    const { missing } = this.#outage;
    for (const { id, state, silentMs } of watch.members()) {
      const known = missing.get(id);
      if (state === "missing" && known?.untilMs !== null)
        missing.set(id, { fromMs: known?.fromMs ?? Math.round(nowMs - (silentMs ?? 0)), untilMs: null });
      if (state === "answers" && known?.untilMs === null) missing.set(id, { ...known, untilMs: nowMs });
    }
  }

  #reasonForChange(previousId: string | null): string {
    const { log, clock } = this.#options;
    const peer = log.status().members.find(({ id }) => id === previousId);
    if (peer === undefined) return "";
    if (peer.hasHandedOver === true) return "the previous leader transferred leadership";
    if (peer.awayMs === undefined) return "";
    const nowMs = clock.wallMs();
    return `the previous leader has been unreachable since ${formatUtcTime(nowMs - peer.awayMs, nowMs)}`;
  }

  /** Commits the next unrecorded leader change or outage, if any. Never rejects. */
  async #recordNext(): Promise<void> {
    const { replica, logger } = this.#options;
    const command = this.#nextCommand();
    if (command === null) return;
    try {
      await replica.propose(command, `coordinator:${this.#options.id}`);
    } catch (thrown) {
      logger.debug("tier.not_told", { command: command.type, message: messageOf(thrown) });
    }
  }

  #nextCommand(): Command | null {
    const { id, log, replica, watch, clock } = this.#options;
    const { leaderId, term, isLeader } = log.leadership();
    const { state } = replica;
    if (leaderId === null || !allows(state, "leaderEvents")) return null;
    if (state.leader?.term !== term) {
      const leadershipMs = watch.leadershipMs();
      if (!isLeader || leadershipMs < this.#minLeadershipMs()) return null;
      const sinceMs = Math.round(clock.wallMs() - leadershipMs);
      const reason = state.leader?.id === this.#previousLeaderId ? this.#changeReason : "";
      return { type: "noteLeader", leaderId: id, term, sinceMs, reason };
    }
    const outage = this.#outage;
    this.#outage = null;
    const isReportable =
      outage !== null && outage.missing.size > 0 && isUnreportedOutage(state, outage.fromMs);
    return isReportable ? this.#outageCommand(outage, term) : null;
  }

  #outageCommand({ fromMs, missing }: Outage, term: number): Command {
    const nowMs = Math.round(this.#options.clock.wallMs());
    const { members } = this.#options.log.status();
    const isBack = (id: string): boolean => members.find((peer) => peer.id === id)?.awayMs === undefined;
    const absences = [...missing].map(([id, absence]) => ({
      id,
      fromMs: absence.fromMs,
      untilMs: absence.untilMs ?? (isBack(id) ? nowMs : null),
    }));
    return { type: "noteOutage", term, fromMs, missing: absences };
  }

  #minLeadershipMs(): number {
    const { replica, clock } = this.#options;
    const sinceMs = clock.wallMs() - FLAPPING_WINDOW_MS;
    const recent = replica.state.events.filter(({ type, atMs }) => type === "leader" && atMs > sinceMs);
    return recent.length < FLAPPING_LEADERS ? SETTLED_MS : SETTLED_WHEN_FLAPPING_MS;
  }
}
