/** The audit log: who changed what, and which requests were rejected. */
import { MAX_AUDIT, MAX_REFUSALS, keepLast, trimFairly } from "../bounds.js";
import { ACCEPTED } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import type { AuditRecord } from "./model.js";
import type { CommandResult } from "../model.js";
import type { State } from "../state.js";

/** Identical rejections within this time are merged into one record. */
export const REFUSAL_MERGE_MS = 60_000;
/** Every rejection searches for a record to merge with, so the search is limited to this many newest ones. */
const MERGE_SEARCH_DEPTH = 100;

type NoteAccessCommand = {
  readonly type: "noteAccess";
  readonly notes: readonly Omit<AuditRecord, "index" | "atMs">[];
};

/** Records activity without a command of its own: rejected requests, sign-ins, and operations on proxies or the log. */
export function noteAccess(
  { state, index, atMs }: ApplyContext,
  { notes }: NoteAccessCommand,
): CommandResult {
  for (const note of notes) (note.isRefused ? state.refusals : state.audit).push({ ...note, index, atMs });
  trimAuditLog(state);
  return ACCEPTED;
}

export type AuditedChange = { readonly what: string; readonly why?: string };

/** Records a command that a user requested, whether it was accepted or rejected. */
export function audit(
  { state, index, atMs, by }: ApplyContext,
  describe: () => AuditedChange | null,
  result: CommandResult,
): void {
  if (!by.startsWith(API_PREFIX) || !allows(state, "access")) return;
  const change = describe();
  if (change === null) return;
  const { what, why = "" } = change;
  const isRefused = !result.isAccepted;
  const record: AuditRecord = {
    index,
    atMs,
    by: by.slice(API_PREFIX.length),
    what,
    why: result.isAccepted ? why : result.message,
    isRefused,
    count: 1,
  };
  if (isRefused && allows(state, "fairAuditLog")) addRefusal(state.refusals, record);
  else state.audit.push(record);
  trimAuditLog(state);
}

/** Adds a rejection, or merges it with a repeat. The source port is removed, as it differs for each connection. */
function addRefusal(refusals: AuditRecord[], record: AuditRecord): void {
  const refusal = { ...record, by: record.by.replace(/:\d+(?= via \S+$|$)/, "") };
  const minIndex = Math.max(0, refusals.length - MERGE_SEARCH_DEPTH);
  for (let at = refusals.length - 1; at >= minIndex; at--) {
    const earlier = refusals[at];
    if (earlier === undefined || refusal.atMs - earlier.atMs >= REFUSAL_MERGE_MS) break;
    if (earlier.what !== refusal.what || earlier.by !== refusal.by || earlier.why !== refusal.why) continue;
    refusals[at] = { ...earlier, count: earlier.count + 1 };
    return;
  }
  refusals.push(refusal);
}

function trimAuditLog(state: State): void {
  const { audit: changes, refusals } = state;
  if (allows(state, "fairAuditLog")) {
    trimFairly(changes, MAX_AUDIT, auditActorOf);
    trimFairly(refusals, MAX_REFUSALS, auditActorOf);
  }
  keepLast(changes, MAX_AUDIT);
  keepLast(refusals, MAX_REFUSALS);
}

/** The caller's identity without its address, such as `token "phone"`. */
export function auditActorOf({ by }: Pick<AuditRecord, "by">): string {
  const at = by.lastIndexOf(" at ");
  return at === -1 ? by : by.slice(0, at);
}

/** The prefix of `by` for commands that a user requested through the control service. */
const API_PREFIX = "api:";
