/** The audit log: who changed what, and which requests were rejected. */
import { MAX_AUDIT, MAX_REFUSALS, keepLast, keepShares } from "../bounds.js";
import { ACCEPTED } from "../context.js";
import type { Context } from "../context.js";
import { allows } from "../features.js";
import type { AuditRecord, CommandResult } from "../model.js";
import type { State } from "../state.js";

/** Within this time the same refusal is one line of the trail, milliseconds. */
export const JOINED_MS = 60_000;
/** Where it is among so many newest lines: each refusal is looked for. */
const JOINED_AMONG = 100;

type NoteAccessCommand = {
  readonly type: "noteAccess";
  readonly notes: readonly Omit<AuditRecord, "index" | "atMs">[];
};

/** What did not go through the log as a change of its own: refusals, sign-ins, and what proxies or the log itself were told. */
export function noteAccess({ state, index, atMs }: Context, { notes }: NoteAccessCommand): CommandResult {
  for (const note of notes) (note.isRefused ? state.refusals : state.audit).push({ ...note, index, atMs });
  boundTrail(state);
  return ACCEPTED;
}

export type AuditedChange = { readonly what: string; readonly why?: string };

/** Records a command that a user requested, whether it was accepted or rejected. */
export function audit(
  { state, index, atMs, by }: Context,
  describe: () => AuditedChange | null,
  result: CommandResult,
): void {
  if (!by.startsWith(ASKED) || !allows(state, "access")) return;
  const change = describe();
  if (change === null) return;
  const { what, why = "" } = change;
  const isRefused = !result.isAccepted;
  const record: AuditRecord = {
    index,
    atMs,
    by: by.slice(ASKED.length),
    what,
    why: result.isAccepted ? why : result.message,
    isRefused,
    count: 1,
  };
  if (isRefused && allows(state, "fairTrail")) addRefusal(state.refusals, record);
  else state.audit.push(record);
  boundTrail(state);
}

/** Each connection has a port of its own: without it, what one caller repeats is the same. */
function addRefusal(refusals: AuditRecord[], record: AuditRecord): void {
  const refusal = { ...record, by: record.by.replace(/:\d+(?= via \S+$|$)/, "") };
  const newest = Math.max(0, refusals.length - JOINED_AMONG);
  for (let at = refusals.length - 1; at >= newest; at--) {
    const known = refusals[at];
    if (known === undefined || refusal.atMs - known.atMs >= JOINED_MS) break;
    if (known.what !== refusal.what || known.by !== refusal.by || known.why !== refusal.why) continue;
    refusals[at] = { ...known, count: known.count + 1 };
    return;
  }
  refusals.push(refusal);
}

function boundTrail(state: State): void {
  const { audit: changes, refusals } = state;
  if (allows(state, "fairTrail")) {
    keepShares(changes, MAX_AUDIT, whoOf);
    keepShares(refusals, MAX_REFUSALS, whoOf);
  }
  keepLast(changes, MAX_AUDIT);
  keepLast(refusals, MAX_REFUSALS);
}

/** Wherever it came from: `token "phone"`. */
export function whoOf({ by }: Pick<AuditRecord, "by">): string {
  const at = by.lastIndexOf(" at ");
  return at === -1 ? by : by.slice(0, at);
}

/** The prefix of `by` for commands that a user requested through the control service. */
const ASKED = "api:";
