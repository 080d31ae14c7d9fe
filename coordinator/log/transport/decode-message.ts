/** Decodes and validates the Raft messages that peers send. */
import { compareText } from "../../../common/text/compare-text.js";
import { fromName, fromUint64, invalidMessage } from "../../../common/wire/values.js";
import { EntryKind, MemberRole, ProposalRefusal } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import type * as Wire from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import type { RaftEntry, Position } from "../raft/entry.js";
import { decodeMembership } from "../raft/membership/membership.js";
import type { Member, Membership } from "../raft/membership/membership.js";
import type { ForwardOutcome, RaftMessage, MessageBody, RequestId, SnapshotMeta } from "../raft/message.js";

const ENTRY_KINDS: Readonly<Partial<Record<EntryKind, RaftEntry["kind"]>>> = {
  [EntryKind.COMMAND]: "command",
  [EntryKind.NOOP]: "noop",
  [EntryKind.MEMBERS]: "members",
};
const ROLES: Readonly<Partial<Record<MemberRole, Member["role"]>>> = {
  [MemberRole.VOTER]: "voter",
  [MemberRole.LEARNER]: "learner",
};
const REFUSALS = {
  [ProposalRefusal.NOT_LEADER]: "notLeader",
  [ProposalRefusal.TRANSFERRING]: "transferring",
  [ProposalRefusal.TOO_MANY_UNCOMMITTED]: "tooManyUncommitted",
} as const;

/**
 * The protobuf field number of a message kind that this version does not know, or null for a known kind. Such a message
 * comes from a newer version and can be treated as lost.
 * @throws ClusterduckError INVALID_ARGUMENT if the message has no kind, which no version sends.
 */
export function unknownKind({ body, $unknown = [] }: Wire.RaftMessage): number | null {
  if (body.case !== undefined) return null;
  const [field] = $unknown;
  if (field === undefined) throw invalidMessage("the message has no type");
  return field.no;
}

/**
 * Decodes and validates a peer's message. The core trusts the result, so this checks everything that a peer of any
 * version could get wrong.
 * @throws ClusterduckError INVALID_ARGUMENT if the message is malformed.
 */
export function decodeMessage(wire: Wire.RaftMessage, from: string, to: string): RaftMessage {
  return { from, to, term: decodeTerm(wire.term), ...decodeBody(wire) };
}

function decodeBody({ body }: Wire.RaftMessage): MessageBody {
  const kind = body.case;
  switch (kind) {
    case "preVote":
      return { kind, last: decodePosition(body.value.last, "the last entry of a pre-vote") };
    case "preVoteReply": {
      const { askedTerm, isGranted } = body.value;
      return { kind, askedTerm: fromUint64(askedTerm, "the requested term"), isGranted };
    }
    case "vote": {
      const { last, isTransfer } = body.value;
      return { kind, last: decodePosition(last, "the last entry of a vote"), isTransfer };
    }
    case "voteReply":
      return { kind, isGranted: body.value.isGranted };
    case "append":
      return { kind, ...decodeAppend(body.value) };
    case "appendReply":
      return decodeAppendReply(body.value);
    case "heartbeat":
      return { kind, round: fromUint64(body.value.round, "the round of a heartbeat") };
    case "heartbeatReply": {
      const { round, commit } = body.value;
      return {
        kind,
        round: fromUint64(round, "the round of a heartbeat response"),
        commit: decodeIndex(commit, "a commit"),
      };
    }
    case "installSnapshot":
      return { kind, ...decodeSnapshotMeta(body.value) };
    case "timeoutNow":
      return { kind };
    case "readIndex":
      return { kind, request: decodeRequest(body.value.request) };
    case "readIndexReply": {
      const { request, index } = body.value;
      const confirmed = index === undefined ? null : decodeIndex(index, "a read");
      return { kind, request: decodeRequest(request), index: confirmed };
    }
    case "propose":
      return { kind, request: decodeRequest(body.value.request), payload: copyPayload(body.value.payload) };
    case "proposeReply":
      return { kind, request: decodeRequest(body.value.request), outcome: decodeOutcome(body.value) };
    case undefined:
      throw invalidMessage("the message has no type");
  }
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function decodeSnapshotMeta(wire: Wire.SnapshotMark): SnapshotMeta {
  const last = decodePosition(wire.last, "the last entry of a snapshot");
  if (last.index === 0) throw invalidMessage("the snapshot contains no entries");
  return { last, membership: decodeMembers(wire.members) };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function decodeTerm(term: bigint): number {
  return fromUint64(term, "a message's term");
}

function decodeAppend(wire: Wire.Append): Omit<Extract<MessageBody, { kind: "append" }>, "kind"> {
  const previous = decodePosition(wire.previous, "the entry before an append");
  const entries: RaftEntry[] = [];
  let last = previous;
  for (const run of wire.runs) {
    const { term, kind } = decodeRun(run, last.term);
    for (const bytes of run.payloads) {
      const payload = copyPayload(bytes);
      if (kind === "members") assertValidMembership(payload);
      const entry = { index: last.index + 1, term, kind, payload };
      entries.push(entry);
      last = entry;
    }
  }
  const append = { previous, entries, commit: decodeIndex(wire.commit, "a commit") };
  return wire.quiet ? { ...append, isQuiet: true } : append;
}

function decodeRun(run: Wire.EntryRun, termBefore: number): Pick<RaftEntry, "term" | "kind"> {
  const term = fromUint64(run.term, "an entry's term");
  if (term === 0 || term < termBefore) {
    throw invalidMessage(`an entry has term ${term}, expected at least ${Math.max(1, termBefore)}`);
  }
  const kind = ENTRY_KINDS[run.kind];
  if (kind === undefined) throw invalidMessage(`an entry is of kind ${run.kind}, expected 1 to 3`);
  return { term, kind };
}

function decodeAppendReply({ outcome }: Wire.AppendReply): Extract<MessageBody, { kind: "appendReply" }> {
  const kind = "appendReply";
  switch (outcome.case) {
    case "match":
      return { kind, isAccepted: true, match: decodeIndex(outcome.value, "a match") };
    case "rejection": {
      const { rejected, hint } = outcome.value;
      return {
        kind,
        isAccepted: false,
        rejected: decodeIndex(rejected, "a rejected entry"),
        hint: decodeHint(hint),
      };
    }
    case undefined:
      throw invalidMessage("an append response neither accepts nor rejects the entries");
  }
}

function decodeOutcome({ outcome }: Wire.ProposeReply): ForwardOutcome {
  switch (outcome.case) {
    case "appended":
      return { kind: "appended", position: decodePosition(outcome.value, "an appended proposal") };
    case "refused": {
      const refusal = outcome.value;
      if (refusal === ProposalRefusal.UNSPECIFIED || !Object.hasOwn(REFUSALS, refusal)) {
        throw invalidMessage(`a proposal was refused for reason ${refusal}, expected 1 to 3`);
      }
      return { kind: "refused", reason: REFUSALS[refusal] };
    }
    case undefined:
      throw invalidMessage("a proposal response neither accepts nor rejects the proposal");
  }
}

function decodePosition(wire: Wire.LogPosition | undefined, what: string): Position {
  if (wire === undefined) throw invalidMessage(`${what} is missing`);
  const index = decodeIndex(wire.index, what);
  const term = fromUint64(wire.term, `the term of ${what}`);
  if ((index === 0) !== (term === 0)) {
    throw invalidMessage(`${what} has index ${index} and term ${term}, expected both or neither to be 0`);
  }
  return { index, term };
}

/** A hint may have term 0 at any index, because the follower may have compacted that entry. */
function decodeHint(wire: Wire.LogPosition | undefined): Position {
  if (wire !== undefined && wire.term === 0n) return { index: decodeIndex(wire.index, "a hint"), term: 0 };
  return decodePosition(wire, "the hint of a rejection");
}

function decodeIndex(index: bigint, what: string): number {
  return fromUint64(index, `the index of ${what}`);
}

function decodeRequest(wire: Wire.RequestId | undefined): RequestId {
  if (wire === undefined) throw invalidMessage("the request ID is missing");
  return {
    client: fromName(wire.client, "a request's client"),
    sequence: fromUint64(wire.sequence, "a request's sequence number"),
  };
}

function decodeMembers(wire: Wire.SnapshotMark["members"]): Membership {
  const ids = new Set<string>();
  const members = wire.map(({ id, role, address }): Member => {
    const decodedRole = ROLES[role];
    if (decodedRole === undefined) throw invalidMessage(`member "${id}" has role ${role}, expected 1 or 2`);
    if (ids.has(id)) throw invalidMessage(`member "${id}" is listed twice`);
    ids.add(id);
    return { id: fromName(id, "a member's ID"), role: decodedRole, address };
  });
  return members.sort((left, right) => compareText(left.id, right.id));
}

function assertValidMembership(payload: Uint8Array): void {
  try {
    decodeMembership(payload);
  } catch (cause) {
    throw invalidMessage(`a membership entry is invalid (${cause instanceof Error ? cause.message : ""})`);
  }
}

/** Copies a payload, so that an entry in memory does not retain the whole frame that it arrived in. */
function copyPayload(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}
