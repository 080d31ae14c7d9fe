/**
 * Raft must never see one ID with two data directories, because the second has forgotten the votes of the first. A
 * coordinator that rejoins therefore keeps its ID, such as `c2`, and gets a new Raft ID, such as `c2~417`. The number
 * is the log index that admitted it. A coordinator ID cannot contain the separator.
 */
const SUFFIX = /~([1-9]\d{0,15})$/;

/** @param rejoinIndex 0 for a coordinator that has never rejoined, whose two IDs are equal. */
export function raftIdOf(coordinatorId: string, rejoinIndex = 0): string {
  return rejoinIndex === 0 ? coordinatorId : `${coordinatorId}~${rejoinIndex}`;
}

/** The ID that operators, certificates and the replicated state use. */
export function coordinatorIdOf(raftId: string): string {
  return raftId.replace(SUFFIX, "");
}

export function rejoinIndexOf(raftId: string): number {
  return Number(SUFFIX.exec(raftId)?.[1] ?? 0);
}
