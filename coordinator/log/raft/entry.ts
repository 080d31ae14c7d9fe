/** Identifies a log entry. Indexes and terms start at 1. Index 0 has term 0 and precedes all entries. */
export type Position = { readonly index: number; readonly term: number };

export const ZERO_POSITION: Position = { index: 0, term: 0 };

/** `noop` starts a leader's term and `members` holds a `Membership`. Only commands reach the state machine. */
export type EntryKind = "command" | "noop" | "members";

export type RaftEntry = {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  readonly payload: Uint8Array;
};

export const NO_PAYLOAD: Uint8Array = new Uint8Array(0);

/** Approximate cost of an entry in memory and on the wire, so that empty entries count toward limits too. */
const ENTRY_OVERHEAD_BYTES = 32;

export function entryBytes(entry: Pick<RaftEntry, "payload">): number {
  return ENTRY_OVERHEAD_BYTES + entry.payload.length;
}

/** The election restriction: the later last term wins, then the longer log (Raft paper, section 5.4.1). */
export function isLogUpToDate(candidate: Position, own: Position): boolean {
  return candidate.term === own.term ? candidate.index >= own.index : candidate.term > own.term;
}

/**
 * A member's persistent state: its current term and its vote in that term (Raft paper, figure 2). `commit` may lag. It
 * only speeds up recovery after a restart.
 */
export type HardState = { readonly term: number; readonly vote: string | null; readonly commit: number };

export const NO_HARD_STATE: HardState = { term: 0, vote: null, commit: 0 };
