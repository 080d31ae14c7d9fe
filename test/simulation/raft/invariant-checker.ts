import { findMember, voterIds } from "../../../coordinator/log/raft/membership/membership.js";
import type { RaftEntry, Position } from "../../../coordinator/log/raft/entry.js";
import type { Membership } from "../../../coordinator/log/raft/membership/membership.js";
import type { RaftMessage } from "../../../coordinator/log/raft/message.js";
import type { RaftRole, RaftWrite } from "../../../coordinator/log/raft/ready.js";
import type { MemberDisk } from "../../support/raft/disk.js";
import { must } from "../../support/violation.js";

/** The observable state of a running Raft core. */
export interface CoreView {
  readonly term: number;
  readonly role: RaftRole;
  readonly commitIndex: number;
  readonly lastPosition: Position;
  /** The position just before the first entry in memory. */
  readonly base: Position;
  entry(index: number): RaftEntry | undefined;
  /** Null if the index is outside the log. */
  termAt(index: number): number | null;
  readonly membership: Membership;
}

/** One member as the checker sees it. `core` is null while the member is down. */
export interface CheckedMember {
  readonly id: string;
  readonly disk: MemberDisk;
  readonly core: CoreView | null;
}

type LastSeen = { term: number; commit: number; role: RaftRole };
/** `inTerm` is the term of the leader that committed the entry, which may be later than the entry's own term. */
type Committed = { readonly term: number; readonly text: string; readonly inTerm: number };

const DECODER = new TextDecoder();

/**
 * Checks Raft's safety properties across all members after every step, and throws a `Violation` when one fails. Its
 * records survive the members' crashes.
 */
export class RaftInvariantChecker {
  readonly #member: (id: string) => CheckedMember | undefined;
  readonly #leaders = new Map<number, string>();
  /** Durable votes by term and voter. */
  readonly #votes = new Map<string, string>();
  /** The content of every entry that any member has started to write, by index and term. */
  readonly #entries = new Map<string, { readonly text: string; readonly previousTerm: number | null }>();
  /** The committed entries by index. Index 0 is a placeholder before the first entry. */
  readonly #committed: Committed[] = [{ term: 0, text: "", inTerm: 0 }];
  readonly #lastSeen = new WeakMap<CoreView, LastSeen>();

  constructor(member: (id: string) => CheckedMember | undefined) {
    this.#member = member;
  }

  /** The highest commit index that any member has reached. */
  get commit(): number {
    return this.#committed.length - 1;
  }

  get terms(): number {
    return Math.max(0, ...this.#leaders.keys());
  }

  leaderOf(term: number): string | undefined {
    return this.#leaders.get(term);
  }

  /** Registers the initial entries of a new group, which count as committed. */
  onBootstrap(entries: readonly RaftEntry[]): void {
    for (const entry of entries) {
      this.#register(entry, this.#committed.at(-1)?.term ?? 0);
      this.#committed.push({ term: entry.term, text: textOf(entry), inTerm: entry.term });
    }
  }

  /** Call this after every call into a core. */
  onStep(member: CheckedMember): void {
    const { core, id } = member;
    if (core === null) return;
    const lastSeen = this.#lastSeen.get(core) ?? { term: 0, commit: 0, role: "follower" };
    must(core.term >= lastSeen.term, "term never goes back", () => `${id}: ${lastSeen.term} → ${core.term}`);
    must(
      core.commitIndex >= lastSeen.commit,
      "commit never goes back",
      () => `${id}: ${lastSeen.commit} → ${core.commitIndex}`,
    );
    must(
      core.commitIndex <= core.lastPosition.index,
      "commit is within the log",
      () => `${id}: ${core.commitIndex} > ${core.lastPosition.index}`,
    );
    const isNewLeader = core.role === "leader" && (lastSeen.role !== "leader" || lastSeen.term !== core.term);
    if (isNewLeader) this.#checkElection(member, core);
    if (core.commitIndex > lastSeen.commit) this.#checkCommitAdvance(member, core, lastSeen);
    lastSeen.term = core.term;
    lastSeen.commit = core.commitIndex;
    lastSeen.role = core.role;
    this.#lastSeen.set(core, lastSeen);
  }

  /** Call this before a write starts. Every entry passes through here before another member can receive it. */
  onWrite(member: CheckedMember, write: RaftWrite): void {
    const { core, id, disk } = member;
    if (write.truncateAfter !== undefined) this.#checkTruncation(member, write.truncateAfter);
    let previous = core === null ? null : core.termAt((write.entries[0]?.index ?? 1) - 1);
    for (const entry of write.entries) {
      this.#register(entry, previous);
      previous = entry.term;
      if (entry.kind === "members" && core !== null) this.#checkMembershipChange(member, core, entry);
    }
    const hardState = write.hardState;
    if (hardState === undefined) return;
    const before = disk.hardState;
    must(
      hardState.term >= before.term,
      "durable term never goes back",
      () => `${id}: ${before.term} → ${hardState.term}`,
    );
    const isOtherVote =
      hardState.term === before.term && before.vote !== null && before.vote !== hardState.vote;
    must(
      !isOtherVote,
      "one vote per term",
      () => `${id}, term ${hardState.term}: ${before.vote} → ${hardState.vote}`,
    );
  }

  /** Call this whenever a disk has changed. */
  onPersisted({ id, disk }: CheckedMember): void {
    const { term, vote } = disk.hardState;
    if (vote === null) return;
    const name = `${term} ${id}`;
    const before = this.#votes.get(name);
    must(
      before === undefined || before === vote,
      "one vote per term",
      () => `${id}, term ${term}: ${before} and ${vote}`,
    );
    this.#votes.set(name, vote);
  }

  /** Call this before a message is sent. */
  onSend(member: CheckedMember, message: RaftMessage): void {
    const { disk, id } = member;
    if (message.kind === "voteReply" && message.isGranted) {
      const { term, vote } = disk.hardState;
      const isDurable = term > message.term || (term === message.term && vote === message.to);
      must(
        isDurable,
        "a vote leaves after it is durable",
        () => `${id} for ${message.to} in term ${message.term}; on disk: ${vote} in ${term}`,
      );
    }
    if (message.kind === "appendReply" && message.isAccepted)
      this.#checkAcknowledgement(member, message.term, message.to, message.match);
    if (message.kind === "append" || message.kind === "heartbeat" || message.kind === "timeoutNow") {
      const leader = this.#leaders.get(message.term);
      must(
        leader === id,
        "only the leader of a term speaks for it",
        () => `${id} sends ${message.kind} in term ${message.term} of ${leader}`,
      );
    }
  }

  /** Call this before an entry is applied to a state machine. */
  onApply(member: CheckedMember, entry: RaftEntry, afterIndex: number): void {
    must(
      entry.index === afterIndex + 1,
      "applied without a hole",
      () => `${member.id}: ${entry.index} after ${afterIndex}`,
    );
    must(
      member.disk.holds(entry),
      "applied entries are durable here",
      () =>
        `${member.id} applies ${entry.index} of term ${entry.term}; on disk: ${JSON.stringify(member.disk.last)}`,
    );
    this.#mustBeCommitted(member.id, entry, "state machine safety");
  }

  /** Call this when a read is confirmed. `commitBefore` is `commit` at the time of the read request. */
  onRead(id: string, index: number, commitBefore: number): void {
    must(
      index >= commitBefore,
      "a read sees what was committed before",
      () => `${id}: index ${index}, but ${commitBefore} was committed`,
    );
  }

  /** A truncated index may have been committed meanwhile with another entry, but never with the entry on this disk. */
  #checkTruncation({ id, disk }: CheckedMember, after: number): void {
    for (let index = after + 1; index <= Math.min(this.commit, disk.last.index); index++) {
      const isCommitted = disk.termAt(index) === this.#committed[index]?.term;
      must(
        !isCommitted,
        "truncation is above commit",
        () => `${id} voids entry ${index}, which is committed`,
      );
    }
  }

  #checkElection(member: CheckedMember, core: CoreView): void {
    const { id } = member;
    const { term } = core;
    const other = this.#leaders.get(term);
    must(
      other === undefined || other === id,
      "one leader per term",
      () => `term ${term}: ${other} and ${id}`,
    );
    this.#leaders.set(term, id);
    const voters = voterIds(core.membership);
    const votes = voters.filter((voter) => this.#votes.get(`${term} ${voter}`) === id);
    must(
      votes.length * 2 > voters.length,
      "elected by durable votes of a quorum",
      () => `${id} in term ${term}: ${votes.join()} of ${voters.join()}`,
    );
    for (let index = core.base.index; index < this.#committed.length; index++) {
      const committed = this.#committed[index];
      // A candidate that wins late need not have entries that the leader of a later term has since committed.
      if (committed === undefined || committed.inTerm >= term) break;
      must(
        core.termAt(index) === committed.term,
        "leader completeness",
        () => `${id} in term ${term} has ${core.termAt(index)} at ${index}, committed: ${committed.term}`,
      );
    }
  }

  #checkCommitAdvance(member: CheckedMember, core: CoreView, lastSeen: LastSeen): void {
    const { id } = member;
    const base = this.#committed[core.base.index];
    must(
      base?.term === core.base.term,
      "committed entries are equal",
      () => `${id} begins after ${JSON.stringify(core.base)}; committed: term ${base?.term}`,
    );
    // A leader that commits its own removal steps down in the same step.
    const isCommittingAsLeader =
      core.role === "leader" || (lastSeen.role === "leader" && lastSeen.term === core.term);
    const inTerm = core.role === "leader" ? core.term : lastSeen.term;
    if (isCommittingAsLeader && core.commitIndex >= this.#committed.length) this.#mustBeOnQuorum(id, core);
    for (let index = Math.max(lastSeen.commit, core.base.index) + 1; index <= core.commitIndex; index++) {
      const entry = core.entry(index);
      must(entry !== undefined, "commit is within the log", () => `${id} has no entry ${index}`);
      if (index === this.#committed.length) {
        must(
          isCommittingAsLeader,
          "only a leader decides what is committed",
          () => `${id} commits ${index} as ${core.role}`,
        );
        this.#committed.push({ term: entry.term, text: textOf(entry), inTerm });
      } else this.#mustBeCommitted(id, entry, "committed entries are equal");
    }
  }

  /** Checks that a leader's new commit index is of its own term and durable on a quorum. */
  #mustBeOnQuorum(id: string, core: CoreView): void {
    const position = { index: core.commitIndex, term: core.termAt(core.commitIndex) ?? -1 };
    must(
      position.term === core.term,
      "only entries of the own term commit by counting",
      () => `${id} in term ${core.term} commits entry ${position.index} of term ${position.term}`,
    );
    const voters = voterIds(core.membership);
    const holders = voters.filter((voter) => this.#member(voter)?.disk.holds(position) === true);
    must(
      holders.length * 2 > voters.length,
      "committed entries are durable on a quorum",
      () => `${id} commits ${position.index}: on ${holders.join()} of ${voters.join()}`,
    );
  }

  #mustBeCommitted(id: string, entry: RaftEntry, rule: string): void {
    const committed = this.#committed[entry.index];
    const isSame = committed?.term === entry.term && committed.text === textOf(entry);
    must(
      isSame,
      rule,
      () =>
        `${id} has ${entry.index} of term ${entry.term}: "${textOf(entry)}"; committed: ${JSON.stringify(committed)}`,
    );
  }

  /**
   * Log matching: an index and a term determine the entry and its predecessor's term. By induction, logs agree up to
   * it.
   */
  #register(entry: RaftEntry, previousTerm: number | null): void {
    const name = `${entry.index} ${entry.term}`;
    const text = textOf(entry);
    const before = this.#entries.get(name);
    const isSame =
      before === undefined ||
      (before.text === text &&
        (before.previousTerm ?? previousTerm) === (previousTerm ?? before.previousTerm));
    must(
      isSame,
      "log matching",
      () =>
        `entry ${entry.index} of term ${entry.term}: "${before?.text}" after ${before?.previousTerm}, "${text}" after ${previousTerm}`,
    );
    if (before === undefined) this.#entries.set(name, { text, previousTerm });
  }

  #checkAcknowledgement({ id, disk }: CheckedMember, term: number, leaderId: string, match: number): void {
    const diskTerm = Math.max(disk.hardState.term, disk.last.term);
    must(
      diskTerm >= term,
      "an acknowledgement leaves after it is durable",
      () => `${id} in term ${term}; on disk: ${diskTerm}`,
    );
    const leader = this.#member(leaderId)?.core;
    if (leader === null || leader === undefined || leader.term !== term || leader.role !== "leader") return;
    // If the follower has seen a later term, a later leader may have replaced the acknowledged entries.
    if (diskTerm > term) return;
    const position = { index: match, term: leader.termAt(match) ?? -1 };
    const isDurable = position.term === -1 ? disk.last.index >= match : disk.holds(position);
    must(
      isDurable,
      "an acknowledgement leaves after it is durable",
      () =>
        `${id} acknowledges ${match} of term ${position.term} to ${leaderId}; on disk: ${JSON.stringify(disk.last)}`,
    );
  }

  #checkMembershipChange({ id }: CheckedMember, core: CoreView, entry: RaftEntry): void {
    if (core.role !== "leader" || entry.term !== core.term) return;
    const after = JSON.parse(DECODER.decode(entry.payload)) as Membership;
    for (let index = entry.index - 1; index > core.commitIndex; index--) {
      must(
        core.entry(index)?.kind !== "members",
        "one membership change at a time",
        () => `${id}: ${index} is not committed, ${entry.index} follows`,
      );
    }
    const first = this.#firstOfTerm(core);
    must(
      core.commitIndex >= first,
      "membership changes after an entry of the own term",
      () => `${id}: commit ${core.commitIndex}, own term begins at ${first}`,
    );
    const before = this.#membershipBefore(core, entry.index);
    if (before === null) return;
    const isVoterIn = (members: Membership, member: string): boolean =>
      findMember(members, member)?.role === "voter";
    const changed = [...new Set([...voterIds(before), ...voterIds(after)])].filter(
      (each) => isVoterIn(before, each) !== isVoterIn(after, each),
    );
    must(
      changed.length <= 1,
      "one voter more or less",
      () => `${id}: ${voterIds(before).join()} → ${voterIds(after).join()}`,
    );
  }

  #firstOfTerm(core: CoreView): number {
    let index = core.lastPosition.index;
    while (index > core.base.index && core.termAt(index - 1) === core.term) index--;
    return index;
  }

  #membershipBefore(core: CoreView, index: number): Membership | null {
    for (let at = index - 1; at > core.base.index; at--) {
      const entry = core.entry(at);
      if (entry?.kind === "members") return JSON.parse(DECODER.decode(entry.payload)) as Membership;
    }
    return null;
  }
}

function textOf(entry: RaftEntry): string {
  return `${entry.kind} ${DECODER.decode(entry.payload)}`;
}
