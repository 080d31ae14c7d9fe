import type { Clock } from "../../../common/async/clock.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { truncate } from "../../../common/text/truncate.js";
import type { Replica } from "../../replica/replica.js";
import { REFUSAL_MERGE_MS, auditActorOf } from "../../state/access/audit.js";
import type { AuditRecord } from "../../state/model.js";
import { allows } from "../../state/features.js";

export type Note = Pick<AuditRecord, "by" | "what" | "why" | "isRefused">;

export type AuditNotesOptions = {
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly id: string;
  readonly clock: Clock;
  readonly logger: Logger;
};

/**
 * Refusals that get a line of their own within that time: so many of one caller from one address, of one from all of
 * them, and of everybody. What goes beyond is counted together for each caller, and hides nobody else's.
 */
const LINES_MAX = { ofPlace: 20, ofCaller: 100, ofAll: 1_000 };
/** It may quote what somebody has sent. Characters. */
const WHY_MAX = 500;
const ALL = "";

/**
 * What the log does not tell of by itself. The first note of a kind is put there at once and those that follow within
 * a minute together: whoever tries doors all day costs the tier one entry a minute.
 */
export class AuditNotes {
  readonly #options: AuditNotesOptions;
  readonly #joined = new Map<string, Note & { count: number }>();
  /** Of refusals that are joined now, by caller with and without its address. */
  readonly #lines = new Map<string, number>();
  #cancel: (() => void) | null = null;

  constructor(options: AuditNotesOptions) {
    this.#options = options;
  }

  add(given: Note): void {
    const whole = { ...given, why: truncate(given.why, WHY_MAX) };
    const note = this.#joined.has(keyOf(whole)) || this.#hasLineFor(whole) ? whole : togetherWith(whole);
    const known = this.#joined.get(keyOf(note));
    if (known !== undefined) {
      known.count++;
      return;
    }
    this.#cancel ??= this.#options.clock.after(REFUSAL_MERGE_MS, () => this.#flush());
    this.#joined.set(keyOf(note), { ...note, count: 0 });
    this.#options.logger.info(note.isRefused ? "access.refused" : "access.used", {
      by: note.by,
      what: note.what,
      why: note.why,
    });
    this.#commit([{ ...note, count: 1 }]);
  }

  close(): void {
    this.#flush();
  }

  #hasLineFor({ by, isRefused }: Note): boolean {
    if (!isRefused) return true;
    const caller = auditActorOf({ by });
    const [ofPlace = 0, ofCaller = 0, ofAll = 0] = [by, caller, ALL].map((key) => this.#lines.get(key));
    const isFree = ofPlace < LINES_MAX.ofPlace && ofCaller < LINES_MAX.ofCaller && ofAll < LINES_MAX.ofAll;
    if (isFree)
      for (const key of new Set([by, caller, ALL])) this.#lines.set(key, (this.#lines.get(key) ?? 0) + 1);
    return isFree;
  }

  #flush(): void {
    this.#cancel?.();
    this.#cancel = null;
    const repeated = [...this.#joined.values()].filter(({ count }) => count > 0);
    this.#joined.clear();
    this.#lines.clear();
    if (repeated.length > 0) this.#commit(repeated);
  }

  /** Without a leader the program's own log has it alone. */
  #commit(notes: readonly (Note & { readonly count: number })[]): void {
    const { replica, id, logger } = this.#options;
    if (!allows(replica.state, "access")) return;
    replica.propose({ type: "noteAccess", notes }, `coordinator:${id}`).catch((thrown: unknown) => {
      logger.warn("access.not_noted", { notes: notes.length, message: messageOf(thrown) });
    });
  }
}

function keyOf({ by, what, why, isRefused }: Note): string {
  return JSON.stringify([by, what, why, isRefused]);
}

/** One line for all that a caller is refused beyond those. */
function togetherWith({ by }: Note): Note {
  return {
    by: auditActorOf({ by }),
    what: "various",
    why: "further denied requests, not listed individually",
    isRefused: true,
  };
}
