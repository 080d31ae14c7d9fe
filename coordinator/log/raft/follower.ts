import type { Position } from "./entry.js";
import { invariant } from "./invariant.js";
import type { Append, SnapshotMeta } from "./message.js";
import type { LocalMember } from "./local-member.js";

/** The follower's side of AppendEntries. Source: Raft paper, section 5.3. */
export function handleAppend(self: LocalMember, leader: string, append: Append): void {
  const { log } = self;
  const { previous, entries } = withoutCommitted(self, append);
  if (!log.has(previous)) {
    const index = log.lastPossibleMatch(previous);
    const hint = { index, term: log.termAt(index) ?? 0 };
    self.send(leader, { kind: "appendReply", isAccepted: false, rejected: previous.index, hint });
    return;
  }
  log.accept(previous, entries);
  // Entries after `match` may come from an earlier leader, so they are neither committed nor acknowledged.
  const match = previous.index + entries.length;
  log.commitTo(Math.min(append.commit, match));
  // A quiet append only announces a new commit index, so it needs no acknowledgement.
  if (append.isQuiet !== true) self.sendWhenDurable(leader, { kind: "appendReply", isAccepted: true, match });
}

/** Skips committed entries. They are identical on all members and may already be compacted here. */
function withoutCommitted(
  self: LocalMember,
  { previous, entries }: Append,
): Pick<Append, "previous" | "entries"> {
  const { log } = self;
  assertNotDiverged(self, previous);
  if (previous.index >= log.commit) return { previous, entries };
  for (const entry of entries) assertNotDiverged(self, entry);
  return {
    previous: { index: log.commit, term: log.termAt(log.commit) ?? 0 },
    entries: entries.filter((entry) => entry.index > log.commit),
  };
}

/**
 * Detects a leader that has our installation ID but a different committed log, before we acknowledge anything to it.
 * @throws InvariantViolation if the entry is committed here with another term. Compacted entries pass.
 */
function assertNotDiverged({ log }: LocalMember, { index, term }: Position): void {
  if (index > log.commit) return;
  const localTerm = log.termAt(index);
  invariant(
    localTerm === null || localTerm === term,
    `Entry ${index} is committed here with term ${localTerm}, but the leader has it with term ${term}: the logs have diverged`,
  );
}

/**
 * The follower's side of InstallSnapshot, once all data has arrived. If the local log contains the snapshot's last
 * entry, all earlier entries match too, so the log is kept: it may extend beyond the snapshot.
 */
export function handleSnapshot(self: LocalMember, leader: string, { last, membership }: SnapshotMeta): void {
  const { log } = self;
  assertNotDiverged(self, last);
  if (last.index > log.commit) {
    if (log.has(last)) log.commitTo(last.index);
    else log.restore({ last, membership });
  }
  self.sendWhenDurable(leader, { kind: "appendReply", isAccepted: true, match: log.commit });
}
