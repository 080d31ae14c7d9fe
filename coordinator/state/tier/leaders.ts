import { timeWords } from "../../../common/text/time-format.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { CommandResult, StateView } from "../model.js";

/** Without a majority for less than this, it was an election. Milliseconds. */
const OUTAGE_MIN_MS = 5_000;
/** What was under way when the last leader was heard may have been committed after that. Milliseconds. */
const LAST_WORDS_MS = 2_000;

type NoteLeaderCommand = {
  readonly type: "noteLeader";
  readonly leaderId: string;
  readonly term: number;
  /** Unix milliseconds. */
  readonly sinceMs: number;
  /** Why the previous leader lost leadership, as text. Empty: unknown. */
  readonly reason: string;
};

/** Who leads, from when on, and what became of the one before. */
export function noteLeader(
  context: ApplyContext,
  { leaderId, term, sinceMs, reason }: NoteLeaderCommand,
): CommandResult {
  const { state } = context;
  if (term !== context.term) return overtaken(context, term);
  const before = state.leader;
  if (before?.term === term) return ACCEPTED;
  state.leader = { id: leaderId, term, sinceMs, isOutageTold: false };
  const since = `at ${timeWords(sinceMs, context.atMs)}`;
  const why = reason === "" ? "" : `: ${reason}`;
  const after = before === null ? "" : before.id === leaderId ? ", as before" : `, replacing "${before.id}"`;
  context.emit({
    type: "leader",
    message: `Coordinator "${leaderId}" was elected leader ${since} (term ${term})${after}${why}`,
    data: { coordinator: leaderId, since: new Date(sinceMs).toISOString(), before: before?.id ?? "", reason },
  });
  return ACCEPTED;
}

/** A coordinator that stayed up reports which members were unreachable while there was no leader. */
type NoteOutageCommand = {
  readonly type: "noteOutage";
  /** The term in which there is a leader again. */
  readonly term: number;
  /** When the reporting coordinator lost its last leader, Unix milliseconds. */
  readonly fromMs: number;
  readonly missing: readonly Absence[];
};

/** Unix milliseconds. `untilMs` null: the member is still unreachable. */
type Absence = { readonly id: string; readonly fromMs: number; readonly untilMs: number | null };

/**
 * What one that was there all the time knows of a time without a leader. The first word counts: others tell the same.
 * One that was only cut off itself knows of no such time: somebody led meanwhile, and things went on happening.
 */
export function noteOutage(
  context: ApplyContext,
  { term, fromMs, missing }: NoteOutageCommand,
): CommandResult {
  const { state, atMs } = context;
  const { leader } = state;
  if (term !== context.term || leader?.term !== term) return overtaken(context, term);
  if (!isOutage(state, fromMs) || missing.length === 0) return ACCEPTED;
  state.leader = { ...leader, isOutageTold: true };
  const words = (from: number, until: number | null): string =>
    until === null
      ? `since ${timeWords(from, atMs)}`
      : `from ${timeWords(from, atMs)} to ${timeWords(until, atMs)}`;
  const who = missing.map(({ id, fromMs: from, untilMs }) => `"${id}" ${words(from, untilMs)}`);
  context.emit({
    type: "majority",
    message: `No quorum ${words(fromMs, leader.sinceMs)}, so no decisions were made; unavailable coordinators: ${who.join(", ")}`,
    data: {
      from: new Date(fromMs).toISOString(),
      until: new Date(leader.sinceMs).toISOString(),
      missing: missing.map(dataOf),
    },
  });
  return ACCEPTED;
}

/** Whether what was before the present leader, from this time on, was no mere election, and nobody has told of it. */
export function isOutage({ leader, events }: Pick<StateView, "leader" | "events">, fromMs: number): boolean {
  if (leader === null || leader.isOutageTold || leader.sinceMs - fromMs < OUTAGE_MIN_MS) return false;
  return !events.some(({ atMs }) => atMs > fromMs + LAST_WORDS_MS && atMs < leader.sinceMs);
}

function dataOf({ id, fromMs, untilMs }: Absence) {
  const until = untilMs === null ? null : new Date(untilMs).toISOString();
  return { coordinator: id, from: new Date(fromMs).toISOString(), until };
}

function overtaken({ term }: ApplyContext, told: number): CommandResult {
  return refused(
    "CONFLICT",
    `The report is outdated: it was made in term ${told}, and the current term is ${term}`,
  );
}
