import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { formatUtcTime } from "../../common/text/time-format.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Replica } from "../replica/replica.js";
import type { Command } from "../state/commands.js";
import { allows } from "../state/features.js";
import { isOutage } from "../state/tier/leaders.js";
import type { TierWatch } from "./tier-watch.js";

export type ChronicleOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "status">;
  readonly replica: Replica;
  readonly watch: Pick<TierWatch, "members" | "leadershipMs" | "knownAtMs">;
  readonly clock: Clock;
  readonly logger: Logger;
};

const LOOK_EVERY_MS = 500;
/** One that leads for less is gone before anybody reads of it. Milliseconds. */
const SETTLED_MS = 1_000;
/** Where leaders come and go, only one that lasts is worth an event: more than so many lately. */
const LEADERS_MAX = 5;
const LATELY_MS = 600_000;
const LASTING_MS = 60_000;

/** A time without a leader, as one sees it who is there. Unix milliseconds. */
type Outage = {
  readonly fromMs: number;
  readonly missing: Map<string, { fromMs: number; untilMs: number | null }>;
};

/**
 * Has the log remember what befalls the tier itself: who leads, and when no majority was there. It can be written only
 * once somebody leads again: by the new leader, and by those who saw what was before.
 */
export class Chronicle {
  readonly #options: ChronicleOptions;
  #cancel: () => void = () => undefined;
  #isClosed = false;
  #outage: Outage | null = null;
  /** The leader before the present one, or the last one. */
  #before: string | null = null;
  #leaderId: string | null = null;
  /** Why that one leads no more, as this one saw it when it took over itself. */
  #reason = "";

  constructor(options: ChronicleOptions) {
    this.#options = options;
    this.#schedule();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel();
  }

  #schedule(): void {
    if (this.#isClosed) return;
    this.#cancel = this.#options.clock.after(LOOK_EVERY_MS, () => {
      this.#follow();
      void this.#tell().finally(() => this.#schedule());
    });
  }

  #follow(): void {
    const { log, id } = this.#options;
    const { leaderId } = log.leadership();
    if (leaderId === null) this.#noteMissing();
    else if (leaderId !== this.#leaderId) {
      this.#before = this.#leaderId;
      this.#leaderId = leaderId;
      this.#reason = leaderId === id ? this.#whyNoMore(this.#before) : "";
    }
  }

  #noteMissing(): void {
    const { watch, clock } = this.#options;
    const nowMs = clock.wallMs();
    const fromMs = watch.knownAtMs();
    // Whoever has begun since cannot tell when it was lost.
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

  #whyNoMore(before: string | null): string {
    const { log, clock } = this.#options;
    const peer = log.status().members.find(({ id }) => id === before);
    if (peer === undefined) return "";
    if (peer.hasHandedOver === true) return "the previous leader transferred leadership";
    if (peer.awayMs === undefined) return "";
    const nowMs = clock.wallMs();
    return `the previous leader has been unreachable since ${formatUtcTime(nowMs - peer.awayMs, nowMs)}`;
  }

  /** Never rejects. */
  async #tell(): Promise<void> {
    const { replica, logger } = this.#options;
    const command = this.#news();
    if (command === null) return;
    try {
      await replica.propose(command, `coordinator:${this.#options.id}`);
    } catch (thrown) {
      logger.debug("tier.not_told", { command: command.type, message: messageOf(thrown) });
    }
  }

  #news(): Command | null {
    const { id, log, replica, watch, clock } = this.#options;
    const { leaderId, term, isLeader } = log.leadership();
    const { state } = replica;
    if (leaderId === null || !allows(state, "leaderEvents")) return null;
    if (state.leader?.term !== term) {
      const ledMs = watch.leadershipMs();
      if (!isLeader || ledMs < this.#patienceMs()) return null;
      const sinceMs = Math.round(clock.wallMs() - ledMs);
      const reason = state.leader?.id === this.#before ? this.#reason : "";
      return { type: "noteLeader", leaderId: id, term, sinceMs, reason };
    }
    const outage = this.#outage;
    this.#outage = null;
    const isWorthIt = outage !== null && outage.missing.size > 0 && isOutage(state, outage.fromMs);
    return isWorthIt ? this.#outageCommand(outage, term) : null;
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

  #patienceMs(): number {
    const { replica, clock } = this.#options;
    const sinceMs = clock.wallMs() - LATELY_MS;
    const lately = replica.state.events.filter(({ type, atMs }) => type === "leader" && atMs > sinceMs);
    return lately.length < LEADERS_MAX ? SETTLED_MS : LASTING_MS;
  }
}
