import { handleAppend, handleSnapshot } from "./follower.js";
import { invariant } from "./invariant.js";
import { findMember } from "./membership/membership.js";
import type { RaftMessage, MessageOf } from "./message.js";
import type { ForwardedRequests } from "./forwarded-requests.js";
import type { RoleMachine } from "./roles.js";
import type { LocalMember } from "./local-member.js";
import { grantsPreVote, grantsVote } from "./voter.js";

/** The parts of the Raft core that an incoming message can affect. */
export type Receiver = {
  readonly self: LocalMember;
  readonly roles: RoleMachine;
  readonly forwarded: ForwardedRequests;
};

/** Compares an incoming message's term with the current term (Raft paper, section 5.1), then dispatches it. */
export function receive(receiver: Receiver, message: RaftMessage): void {
  const { self, roles } = receiver;
  invariant(message.to === self.id, `"${self.id}" received a message addressed to "${message.to}"`);
  invariant(message.from !== self.id, `"${self.id}" received a message from itself`);
  if (message.kind === "preVote") onPreVote(receiver, message);
  else if (message.kind === "preVoteReply") onPreVoteReply(receiver, message);
  else if (message.term < self.term) rejectStale(receiver, message);
  else if (message.term === self.term || adoptHigherTerm(receiver, message)) handle(receiver, message);
  roles.stepDownIfRemoved();
}

/**
 * Whether a peer is in neither the latest nor the committed membership. It may have been added by entries that this
 * member lacks, so it is still accepted as a candidate or leader, which availability can depend on (dissertation,
 * section 4.1). Its other messages are not trusted.
 */
function isOutsider({ self }: Receiver, id: string): boolean {
  const { log, membership, knowsMembers } = self;
  if (!knowsMembers || findMember(membership, id) !== undefined) return false;
  return findMember(log.snapshotMetaAt(log.commit).membership, id) === undefined;
}

/**
 * Adopts a message's higher term, and returns whether it did. A vote request is ignored while the leader is in contact,
 * except in a leadership transfer (dissertation, section 4.2.3). An outsider's replies and forwarded requests are
 * ignored too, or a removed member could depose any leader.
 */
function adoptHigherTerm(receiver: Receiver, message: RaftMessage): boolean {
  const { self, roles } = receiver;
  switch (message.kind) {
    case "vote": {
      const isTransfer = message.isTransfer && !isOutsider(receiver, message.from);
      if (!self.knowsMembers || (roles.hasLeaderContact && !isTransfer)) return false;
      roles.becomeFollower(message.term, null);
      return true;
    }
    case "append":
    case "heartbeat":
    case "installSnapshot":
      roles.becomeFollower(message.term, message.from);
      return true;
    default:
      if (isOutsider(receiver, message.from)) return false;
      roles.becomeFollower(message.term, null);
      return true;
  }
}

/** Replies to a request with a stale term, so that the sender learns the current term. Drops stale replies. */
function rejectStale({ self }: Receiver, { kind, from }: RaftMessage): void {
  switch (kind) {
    case "vote":
      self.send(from, { kind: "voteReply", isGranted: false });
      return;
    case "append":
    case "heartbeat":
    case "installSnapshot":
    case "readIndex":
    case "propose":
      self.send(from, { kind: "heartbeatReply", round: 0, commit: self.log.commit });
      return;
    default:
      return;
  }
}

type CurrentTermMessage = Exclude<RaftMessage, { readonly kind: "preVote" | "preVoteReply" }>;

function handle(receiver: Receiver, message: CurrentTermMessage): void {
  const { self, roles, forwarded } = receiver;
  const { from } = message;
  roles.leader?.recordContact(from);
  switch (message.kind) {
    case "vote":
      onVote(receiver, message);
      return;
    case "voteReply":
      roles.onVoteReply(from, message.isGranted);
      return;
    case "append":
      roles.onLeaderContact(from);
      handleAppend(self, from, message);
      return;
    case "appendReply":
      roles.leader?.onAppendReply(from, message);
      return;
    case "heartbeat":
      roles.onLeaderContact(from);
      // A follower that cannot write must not count toward the quorum. Its replies would keep a leader in office that
      // cannot commit anything, and prevent the election of one that can.
      if (self.isDiskStalled) return;
      self.send(from, { kind: "heartbeatReply", round: message.round, commit: self.log.commit });
      return;
    case "heartbeatReply":
      roles.leader?.onHeartbeatReply(from, message);
      return;
    case "installSnapshot":
      roles.onLeaderContact(from);
      handleSnapshot(self, from, message);
      return;
    case "timeoutNow":
      // The sender may be an outsider by now, if its last entry was its own removal.
      if (from === self.leaderId) roles.takeOver();
      return;
    case "readIndex":
      onReadIndex(receiver, message);
      return;
    case "readIndexReply":
      forwarded.onReadIndexReply(message);
      return;
    case "propose":
      onPropose(receiver, message);
      return;
    case "proposeReply":
      forwarded.onProposeReply(message);
      return;
  }
}

/** Also replies to a request with a stale term, so that the sender learns the current term. */
function onPreVote({ self, roles }: Receiver, { from, term, last }: MessageOf<"preVote">): void {
  if (!self.knowsMembers) return;
  const candidate = { askedTerm: term, last, hasLeaderContact: roles.hasLeaderContact };
  // With a stalled disk, this member could not persist the real vote.
  const isGranted = !self.isDiskStalled && grantsPreVote(self.voter, candidate);
  self.send(from, { kind: "preVoteReply", askedTerm: term, isGranted });
}

function onPreVoteReply(receiver: Receiver, reply: MessageOf<"preVoteReply">): void {
  const { self, roles } = receiver;
  if (isOutsider(receiver, reply.from)) return;
  // An election with a stale term cannot be won. Adopting the higher term lets divided groups converge.
  if (reply.term > self.term) roles.becomeFollower(reply.term, null);
  else if (reply.askedTerm === self.term) roles.onPreVoteReply(reply.from, reply.isGranted);
}

function onVote({ self, roles }: Receiver, { from, last }: MessageOf<"vote">): void {
  if (!self.knowsMembers) return;
  if (!grantsVote(self.voter, { id: from, last })) {
    self.send(from, { kind: "voteReply", isGranted: false });
    return;
  }
  self.voteFor(from);
  roles.becomeFollower(self.term, null);
  self.sendWhenDurable(from, { kind: "voteReply", isGranted: true });
}

function onReadIndex(receiver: Receiver, { from, request }: MessageOf<"readIndex">): void {
  const { self, roles } = receiver;
  if (roles.leader === null || isOutsider(receiver, from))
    self.send(from, { kind: "readIndexReply", request, index: null });
  else roles.leader.read({ from, request });
}

/** The leader's membership is authoritative, so proposals from outsiders are refused. */
function onPropose(receiver: Receiver, { from, request, payload }: MessageOf<"propose">): void {
  const { self, roles } = receiver;
  const outcome =
    roles.leader === null || isOutsider(receiver, from)
      ? ({ kind: "refused", reason: "notLeader" } as const)
      : roles.leader.proposeOnce(request, payload);
  self.send(from, { kind: "proposeReply", request, outcome });
}
