import type { Clock } from "../../../common/async/clock.js";
import type { Caller } from "../../../common/auth/roles.js";
import { describeCaller } from "../../../common/auth/roles.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { truncate } from "../../../common/text/truncate.js";
import type { Replica } from "../../replica/replica.js";
import { REFUSAL_MERGE_MS, auditActorOf } from "../../state/access/audit.js";
import type { AuditRecord } from "../../state/access/model.js";
import { allows } from "../../state/features.js";
import { hostOf } from "./rate-limiter.js";

/** An audit record to write: the caller (`by`), the action (`what`) and the reason (`why`). */
export type AuditNote = Pick<AuditRecord, "by" | "what" | "why" | "isRefused">;

type CountedNote = AuditNote & { readonly count: number };

export type AuditNotesOptions = {
  readonly replica: Pick<Replica, "state" | "propose" | "onApplied" | "onReplaced">;
  readonly id: string;
  readonly clock: Clock;
  readonly logger: Logger;
};

/**
 * How many distinct denials are recorded individually per merge window: for one caller at one address, for one caller,
 * and in total. Further ones are summed up per caller, so a flood does not hide another caller's denials.
 */
const RECORDS_MAX = { perAddress: 20, perCaller: 100, total: 1_000 };
/** The reason may quote untrusted input, so it is truncated. */
const REASON_CHARS_MAX = 500;
const TOTAL_KEY = "";

/**
 * Writes audit records for denied requests and for calls that have no log command of their own. The first of several
 * identical notes is committed immediately. Repeats within a minute are merged into one record, so that a caller who
 * keeps retrying cannot flood the replicated log.
 */
export class AuditNotes {
  readonly #options: AuditNotesOptions;
  readonly #repeats = new Map<string, AuditNote & { count: number }>();
  /** Individually recorded denials in this window: per caller and address, per caller, and under `TOTAL_KEY`. */
  readonly #recordCounts = new Map<string, number>();
  /**
   * The newest notes that wait for the feature level, which a new installation reaches just after its first election.
   * Their records get the time of the commit.
   */
  #waiting: readonly CountedNote[] = [];
  readonly #unsubscribe: readonly (() => void)[];
  #cancelFlush: (() => void) | null = null;

  constructor(options: AuditNotesOptions) {
    this.#options = options;
    const { replica } = options;
    const onChange = (): void => {
      if (this.#waiting.length > 0 && allows(replica.state, "access")) this.#commit([]);
    };
    this.#unsubscribe = [replica.onApplied(onChange), replica.onReplaced(onChange)];
  }

  add(input: AuditNote): void {
    const truncated = { ...input, why: truncate(input.why, REASON_CHARS_MAX) };
    const note =
      this.#repeats.has(keyOf(truncated)) || this.#reserveRecord(truncated)
        ? truncated
        : overflowNote(truncated);
    const existing = this.#repeats.get(keyOf(note));
    if (existing !== undefined) {
      existing.count++;
      return;
    }
    this.#cancelFlush ??= this.#options.clock.after(REFUSAL_MERGE_MS, () => this.#flush());
    this.#repeats.set(keyOf(note), { ...note, count: 0 });
    const { by, what, why, isRefused } = note;
    this.#options.logger.info(isRefused ? "access.refused" : "access.used", { by, what, why });
    this.#commit([{ ...note, count: 1 }]);
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#flush();
  }

  #reserveRecord({ by, isRefused }: AuditNote): boolean {
    if (!isRefused) return true;
    const caller = auditActorOf({ by });
    const [perAddress = 0, perCaller = 0, total = 0] = [by, caller, TOTAL_KEY].map((key) =>
      this.#recordCounts.get(key),
    );
    const isBelowLimits =
      perAddress < RECORDS_MAX.perAddress && perCaller < RECORDS_MAX.perCaller && total < RECORDS_MAX.total;
    if (isBelowLimits)
      for (const key of new Set([by, caller, TOTAL_KEY]))
        this.#recordCounts.set(key, (this.#recordCounts.get(key) ?? 0) + 1);
    return isBelowLimits;
  }

  #flush(): void {
    this.#cancelFlush?.();
    this.#cancelFlush = null;
    const repeated = [...this.#repeats.values()].filter(({ count }) => count > 0);
    this.#repeats.clear();
    this.#recordCounts.clear();
    if (repeated.length > 0) this.#commit(repeated);
  }

  /** Appends the notes to the replicated log. Without a leader, they appear only in the process log. */
  #commit(added: readonly CountedNote[]): void {
    const { replica, id, logger } = this.#options;
    const notes = [...this.#waiting, ...added];
    const isAllowed = allows(replica.state, "access");
    this.#waiting = isAllowed ? [] : newestOfEachKind(notes);
    if (!isAllowed) return;
    replica.propose({ type: "noteAccess", notes }, `coordinator:${id}`).catch((thrown: unknown) => {
      logger.warn("access.not_noted", { notes: notes.length, message: messageOf(thrown) });
    });
  }
}

/** A flood of denials must not displace a sign-in. */
function newestOfEachKind(notes: readonly CountedNote[]): readonly CountedNote[] {
  return [false, true].flatMap((kind) =>
    notes.filter(({ isRefused }) => isRefused === kind).slice(-RECORDS_MAX.total),
  );
}

function keyOf({ by, what, why, isRefused }: AuditNote): string {
  return JSON.stringify([by, what, why, isRefused]);
}

/** The catch-all note for a caller's denials beyond `RECORDS_MAX`. */
function overflowNote({ by }: AuditNote): AuditNote {
  return {
    by: auditActorOf({ by }),
    what: "various",
    why: "further denied requests, not listed individually",
    isRefused: true,
  };
}

/** Describes a caller for the `by` field of an audit record: its name and host, without the port. */
export function auditCallerOf({ name, from }: Pick<Caller, "name" | "from">): string {
  return describeCaller({ name, from: hostOf(from) });
}

export function usageNote(caller: Pick<Caller, "name" | "from">, what: string): AuditNote {
  return { by: auditCallerOf(caller), what, why: "", isRefused: false };
}

export function refusalNote(caller: Pick<Caller, "name" | "from">, what: string, why: string): AuditNote {
  return { by: auditCallerOf(caller), what, why, isRefused: true };
}
