/** Commands that record leader elections and losses of quorum as events. */
import { formatUtcTime } from "../../../common/text/time-format.js";
import { ACCEPTED, wrongTerm, type ApplyContext } from "../context.js";
import type { CommandResult, StateView } from "../model.js";

/** A shorter time without a leader counts as a normal election. */
export const OUTAGE_MIN_MS = 5_000;
/** Entries in flight may still be committed this long after the last contact with a leader. */
const IN_FLIGHT_GRACE_MS = 2_000;

const OUTDATED = "The report is outdated: it was made";

type NoteLeaderCommand = {
  readonly type: "noteLeader";
  readonly leaderId: string;
  readonly term: number;
  readonly sinceMs: number;
  /** Why the previous leader lost leadership, as text. Empty if unknown. */
  readonly reason: string;
};

/** Records the leader once per term. */
export function noteLeader(
  context: ApplyContext,
  { leaderId, term, sinceMs, reason }: NoteLeaderCommand,
): CommandResult {
  const { state } = context;
  if (term !== context.term) return wrongTerm(context, OUTDATED, term);
  const before = state.leader;
  if (before?.term === term) return ACCEPTED;
  state.leader = { id: leaderId, term, sinceMs, isOutageTold: false };
  const since = `at ${formatUtcTime(sinceMs, context.atMs)}`;
  const suffix = reason === "" ? "" : `: ${reason}`;
  const after = before === null ? "" : before.id === leaderId ? ", as before" : `, replacing "${before.id}"`;
  context.emit({
    type: "leader",
    message: `Coordinator "${leaderId}" was elected leader ${since} (term ${term})${after}${suffix}`,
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

/** Times are Unix milliseconds. `untilMs` is null while the member is still unreachable. */
type Absence = { readonly id: string; readonly fromMs: number; readonly untilMs: number | null };

/**
 * Records a loss of quorum. Only the first report counts. If events were committed during the reported period, the
 * reporting coordinator was merely partitioned, and its report is ignored.
 */
export function noteOutage(
  context: ApplyContext,
  { term, fromMs, missing }: NoteOutageCommand,
): CommandResult {
  const { state, atMs } = context;
  const { leader } = state;
  if (term !== context.term || leader?.term !== term) return wrongTerm(context, OUTDATED, term);
  if (!isUnreportedOutage(state, fromMs) || missing.length === 0) return ACCEPTED;
  state.leader = { ...leader, isOutageTold: true };
  const period = (from: number, until: number | null): string =>
    until === null
      ? `since ${formatUtcTime(from, atMs)}`
      : `from ${formatUtcTime(from, atMs)} to ${formatUtcTime(until, atMs)}`;
  const absences = missing.map(({ id, fromMs: from, untilMs }) => `"${id}" ${period(from, untilMs)}`);
  context.emit({
    type: "majority",
    message: `No quorum ${period(fromMs, leader.sinceMs)}, so no decisions were made; unavailable coordinators: ${absences.join(", ")}`,
    data: {
      from: new Date(fromMs).toISOString(),
      until: new Date(leader.sinceMs).toISOString(),
      missing: missing.map(absenceData),
    },
  });
  return ACCEPTED;
}

/** Whether the time from `fromMs` to the current leader's election was a loss of quorum that is not reported yet. */
export function isUnreportedOutage(
  { leader, events }: Pick<StateView, "leader" | "events">,
  fromMs: number,
): boolean {
  if (leader === null || leader.isOutageTold || leader.sinceMs - fromMs < OUTAGE_MIN_MS) return false;
  return !events.some(({ atMs }) => atMs > fromMs + IN_FLIGHT_GRACE_MS && atMs < leader.sinceMs);
}

function absenceData({ id, fromMs, untilMs }: Absence) {
  const until = untilMs === null ? null : new Date(untilMs).toISOString();
  return { coordinator: id, from: new Date(fromMs).toISOString(), until };
}
