/** Converts batches of Raft messages to and from protobuf. decode-message.ts validates each message. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { fromName, invalidMessage, toUint64 } from "../../../common/wire/values.js";
import { EntryKind, MemberRole, ProposalRefusal } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import type {
  EntryRunSchema,
  LogPositionSchema,
  ProposeReplySchema,
  RaftEnvelope,
  RaftEnvelopeSchema,
  RaftMessageSchema,
  RequestIdSchema,
  SnapshotMarkSchema,
} from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import type { RaftEntry, Position } from "../raft/entry.js";
import type { ForwardOutcome, RaftMessage, RequestId, SnapshotMeta } from "../raft/message.js";
import { MAX_ENTRY_BYTES } from "../replicated-log.js";
import { decodeMessage, unknownKind } from "./decode-message.js";

/** An ordered batch of messages from one member to another. */
type Envelope = {
  /** The ID of the coordinator tier. Empty if the sender does not know it yet. */
  readonly clusterId: string;
  /** Distinguishes a restored copy of the tier from the original. See `LocalIdentity.incarnation`. */
  readonly incarnation?: string;
  readonly from: string;
  readonly to: string;
  readonly membershipProof?: Uint8Array;
  /** Each message has the envelope's `from` and `to`. */
  readonly messages: readonly RaftMessage[];
};

export type ReceivedEnvelope = Required<Envelope> & {
  /** Protobuf field numbers of the messages that were skipped because this version does not know their kind. */
  readonly unknownKinds: readonly number[];
};

/** Messages are batched into frames of up to this size, which limits head-of-line blocking. */
export const FRAME_BYTES = 4 * 1024 * 1024;
/** The receiver's limit. Only a message with a single large entry exceeds `FRAME_BYTES`. */
export const MAX_FRAME_BYTES = MAX_ENTRY_BYTES + 64 * 1024;

export const NO_PROOF: Uint8Array = new Uint8Array();

export function encodeEnvelope(envelope: Envelope): MessageInitShape<typeof RaftEnvelopeSchema> {
  const { clusterId, incarnation = "", from, to, membershipProof = NO_PROOF, messages } = envelope;
  return { clusterId, incarnation, from, to, membershipProof, messages: messages.map(encodeMessage) };
}

/** @throws ClusterduckError INVALID_ARGUMENT if the envelope is malformed. */
export function decodeEnvelope(wire: RaftEnvelope | undefined): ReceivedEnvelope {
  if (wire === undefined) throw invalidMessage("a frame without an envelope");
  const from = fromName(wire.from, "the sender's ID");
  const to = fromName(wire.to, "the receiver's ID");
  if (from === to) throw invalidMessage(`"${from}" is both its sender and its receiver`);
  const unknownKinds: number[] = [];
  const messages: RaftMessage[] = [];
  for (const message of wire.messages) {
    const unknown = unknownKind(message);
    if (unknown === null) messages.push(decodeMessage(message, from, to));
    else unknownKinds.push(unknown);
  }
  const { clusterId, incarnation, membershipProof } = wire;
  return { clusterId, incarnation, membershipProof, from, to, messages, unknownKinds };
}

const ENTRY_KIND: Readonly<Record<RaftEntry["kind"], EntryKind>> = {
  command: EntryKind.COMMAND,
  noop: EntryKind.NOOP,
  members: EntryKind.MEMBERS,
};
const ROLE = { voter: MemberRole.VOTER, learner: MemberRole.LEARNER } as const;
const REFUSAL = {
  notLeader: ProposalRefusal.NOT_LEADER,
  transferring: ProposalRefusal.TRANSFERRING,
  tooManyUncommitted: ProposalRefusal.TOO_MANY_UNCOMMITTED,
} as const;

type WireMessage = MessageInitShape<typeof RaftMessageSchema>;

function encodeMessage(message: RaftMessage): WireMessage {
  return { term: toUint64(message.term), body: encodeBody(message) };
}

function encodeBody(message: RaftMessage): NonNullable<WireMessage["body"]> {
  switch (message.kind) {
    case "preVote":
      return { case: "preVote", value: { last: encodePosition(message.last) } };
    case "preVoteReply": {
      const { askedTerm, isGranted } = message;
      return { case: "preVoteReply", value: { askedTerm: toUint64(askedTerm), isGranted } };
    }
    case "vote": {
      const { last, isTransfer } = message;
      return { case: "vote", value: { last: encodePosition(last), isTransfer } };
    }
    case "voteReply":
      return { case: "voteReply", value: { isGranted: message.isGranted } };
    case "append": {
      const { previous, entries, commit, isQuiet = false } = message;
      const runs = encodeRuns(entries);
      return {
        case: "append",
        value: { previous: encodePosition(previous), runs, commit: toUint64(commit), quiet: isQuiet },
      };
    }
    case "appendReply":
      return { case: "appendReply", value: { outcome: encodeAppendOutcome(message) } };
    case "heartbeat":
      return { case: "heartbeat", value: { round: toUint64(message.round) } };
    case "heartbeatReply": {
      const { round, commit } = message;
      return { case: "heartbeatReply", value: { round: toUint64(round), commit: toUint64(commit) } };
    }
    case "installSnapshot":
      return { case: "installSnapshot", value: encodeSnapshotMeta(message) };
    case "timeoutNow":
      return { case: "timeoutNow", value: {} };
    case "readIndex":
      return { case: "readIndex", value: { request: encodeRequest(message.request) } };
    case "readIndexReply": {
      const request = encodeRequest(message.request);
      const { index } = message;
      return {
        case: "readIndexReply",
        value: index === null ? { request } : { request, index: toUint64(index) },
      };
    }
    case "propose":
      return {
        case: "propose",
        value: { request: encodeRequest(message.request), payload: message.payload },
      };
    case "proposeReply": {
      const request = encodeRequest(message.request);
      return { case: "proposeReply", value: { request, outcome: encodeForwardOutcome(message.outcome) } };
    }
  }
}

export function encodeSnapshotMeta(meta: SnapshotMeta): MessageInitShape<typeof SnapshotMarkSchema> {
  const members = meta.membership.map(({ id, role, address }) => ({ id, role: ROLE[role], address }));
  return { last: encodePosition(meta.last), members };
}

function encodePosition({ index, term }: Position): MessageInitShape<typeof LogPositionSchema> {
  return { index: toUint64(index), term: toUint64(term) };
}

function encodeRequest({ client, sequence }: RequestId): MessageInitShape<typeof RequestIdSchema> {
  return { client, sequence: toUint64(sequence) };
}

/** Run-length encoding: consecutive entries with the same term and kind form one `EntryRun`. */
function encodeRuns(entries: readonly RaftEntry[]): MessageInitShape<typeof EntryRunSchema>[] {
  const runs: { term: bigint; kind: EntryKind; payloads: Uint8Array[] }[] = [];
  let previous: RaftEntry | null = null;
  for (const entry of entries) {
    const run = runs.at(-1);
    if (run !== undefined && previous?.term === entry.term && previous.kind === entry.kind) {
      run.payloads.push(entry.payload);
    } else {
      runs.push({ term: toUint64(entry.term), kind: ENTRY_KIND[entry.kind], payloads: [entry.payload] });
    }
    previous = entry;
  }
  return runs;
}

type AppendReply = Extract<RaftMessage, { readonly kind: "appendReply" }>;

function encodeAppendOutcome(reply: AppendReply) {
  if (reply.isAccepted) return { case: "match", value: toUint64(reply.match) } as const;
  const value = { rejected: toUint64(reply.rejected), hint: encodePosition(reply.hint) };
  return { case: "rejection", value } as const;
}

function encodeForwardOutcome(
  outcome: ForwardOutcome,
): NonNullable<MessageInitShape<typeof ProposeReplySchema>["outcome"]> {
  if (outcome.kind === "appended") return { case: "appended", value: encodePosition(outcome.position) };
  return { case: "refused", value: REFUSAL[outcome.reason] };
}
