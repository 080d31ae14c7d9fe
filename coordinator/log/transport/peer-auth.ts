/** Checks that a peer is who it claims to be, belongs to this coordinator tier, and is still a member. */
import { timingSafeEqual } from "node:crypto";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { TlsIdentity } from "../../../common/tls/identity.js";
import { issueCommand } from "../../../common/tls/problems.js";
import { coordinatorIdOf } from "../raft-id.js";
import type { MemberProblem } from "../replicated-log.js";

/** This member's view of the membership. A peer that it does not know yet must present a membership proof. */
export type MemberRoster = {
  readonly isMember: (id: string) => boolean;
  /** Removal is permanent, because Raft IDs are never reused. */
  readonly isRemoved: (id: string) => boolean;
  /** The membership proof for a coordinator: a value that only members can compute. Empty if this member cannot yet. */
  readonly proofFor: (id: string) => Uint8Array;
};

/** How this member identifies itself to peers. */
export type LocalIdentity = {
  /** The Raft ID. */
  readonly memberId: string;
  /** The ID of the coordinator tier. If it is empty (not assigned yet), it is not compared. */
  readonly clusterId: string;
  /** Distinguishes a restored or recovered copy of the tier. Empty or absent for the original. */
  readonly incarnation?: string;
};

type Sender = TierIdentity & { readonly from: string; readonly to: string };

/**
 * A restore or quorum recovery created a copy of the tier with the same ID while the original kept running. The two
 * must never form a quorum together, and the operators of both must be notified.
 */
export class IncarnationMismatch extends ClusterduckError {
  /** The ID of the rejected peer. */
  readonly from: string;

  constructor(own: LocalIdentity, sender: Sender) {
    const { from } = sender;
    super(
      "CONFLICT",
      `Rejected coordinator "${from}": it belongs to ${describeIncarnation(sender)}, but "${own.memberId}" belongs to ${describeIncarnation(own)}`,
      {
        hint:
          "recover-quorum or snapshot restore has split the coordinators into two groups. Keep one group. In the other, stop each coordinator, " +
          "move its data directory away, give it a new coordinator.id and add it: duckctl coordinators add NEW_ID",
      },
    );
    this.from = from;
  }
}

/**
 * Verifies a message's sender and recipient. Otherwise a cloned or misaddressed coordinator could take part in a quorum
 * that it does not belong to.
 * @throws ClusterduckError CONFLICT or PERMISSION_DENIED, which is shown to the sender's operator.
 */
export function verifySender(
  own: LocalIdentity,
  sender: Sender,
  identity: TlsIdentity | null,
  roster?: MemberRoster,
): void {
  const { clusterId, from, to } = sender;
  // No hint, because a coordinator does not start with another's certificate.
  if (identity !== null && identity.name !== coordinatorIdOf(from)) {
    throw new ClusterduckError(
      "PERMISSION_DENIED",
      `Rejected coordinator "${from}": its certificate was issued to "${identity.name}"`,
    );
  }
  if (own.clusterId !== "" && clusterId !== "" && clusterId !== own.clusterId) {
    throw new ClusterduckError(
      "CONFLICT",
      `Rejected coordinator "${from}": it belongs to coordinator tier ${clusterId}, but "${own.memberId}" belongs to ${own.clusterId}`,
      {
        hint: `${wrongAddressHint(to)}. If either coordinator uses a data directory that was copied from another tier, restart it with its own`,
      },
    );
  }
  const [theirs, ours] = [incarnationOf(sender), incarnationOf(own)];
  if (theirs !== "" && ours !== "" && theirs !== ours) throw new IncarnationMismatch(own, sender);
  // Before the recipient is checked, because a removed coordinator may know only former Raft IDs of the others.
  if (roster?.isRemoved(from) === true) throw memberRemovedError(from);
  if (to !== own.memberId) {
    throw new ClusterduckError(
      "CONFLICT",
      `Rejected messages for coordinator "${to}": this is coordinator "${own.memberId}"`,
      { hint: wrongAddressHint(to) },
    );
  }
  // No hint, because a coordinator never sends to its own ID. A clone fails the check of the recipient.
  if (from === own.memberId)
    throw new ClusterduckError(
      "CONFLICT",
      `Rejected coordinator "${from}": this coordinator has the same ID`,
    );
}

export function wrongAddressHint(id: string): string {
  return `Check the Raft address of "${id}": duckctl coordinators list -o wide. If another coordinator listens there by mistake, stop or move it, provided that its own tier keeps a quorum without it, and start "${id}" there`;
}

/** Describes a failed connection to a peer if one side has rejected the other. Otherwise null. */
export function refusalOf(
  { code, message, hint }: ClusterduckError,
  peer: { readonly id: string },
): MemberProblem | null {
  if (code === "CONFLICT" || code === "PERMISSION_DENIED")
    return { message, hint: hint ?? wrongAddressHint(peer.id) };
  if (code !== "UNAUTHENTICATED") return null;
  // The error's own hint is for a client of a correct coordinator. Between peers, either side may be at fault.
  return {
    message,
    hint: `Check that "${peer.id}" is the coordinator at that address, that both hosts have the correct time, and that both have a valid certificate from the same CA: duckctl tls show FILE. To replace a coordinator's certificate, run on the host that has the CA key: ${issueCommand("member")} --replace. Then copy the new files and ca.crt to that coordinator. Replace a shared certificate, or one from another tool, the way it was issued`,
  };
}

/** Protocol constant: `recover-quorum` of every released version recognises a removal by this message suffix. */
const REMOVED_SUFFIX = "was removed from this tier";

/**
 * Rejects a peer that was removed, or that is unknown and has no valid membership proof. A certificate proves only
 * identity, and the Raft core has to accept a leader that it does not know, so any certificate holder could otherwise
 * claim to be one.
 * @throws ClusterduckError PERMISSION_DENIED
 */
export function refuseOutsider(id: string, proof: Uint8Array, roster: MemberRoster): void {
  if (roster.isRemoved(id)) throw memberRemovedError(id);
  if (roster.isMember(id)) return;
  const expected = roster.proofFor(id);
  const isProved =
    expected.length > 0 && proof.length === expected.length && timingSafeEqual(expected, proof);
  if (isProved) return;
  // A coordinator that was never added does not start. So this member has missed the addition, and either was stopped
  // before it received the key for proofs, or has another passphrase.
  const name = coordinatorIdOf(id);
  throw new ClusterduckError(
    "PERMISSION_DENIED",
    `Rejected coordinator "${id}": it is not a member in this coordinator's log, which may be out of date`,
    `The coordinator that rejects "${name}" must catch up from a leader that it knows. Choose a leader that was added before "${name}": duckctl coordinators transfer-leader ID`,
  );
}

export function memberRemovedError(id: string): ClusterduckError {
  return new ClusterduckError("PERMISSION_DENIED", `Coordinator "${coordinatorIdOf(id)}" ${REMOVED_SUFFIX}`, {
    hint: "Stop it. To add it again, give it a new coordinator.id and an empty data directory, and run: duckctl coordinators add NEW_ID. With a passphrase and replace_dead_after, a restart suffices",
  });
}

/** Whether a peer rejected a request because the caller was removed. Older peers send only this text, so it is fixed. */
export function isMemberRemovedError({ code, message }: ClusterduckError): boolean {
  return code === "PERMISSION_DENIED" && message.endsWith(REMOVED_SUFFIX);
}

/** The Raft ID of a peer of the same tier and incarnation that rejected a request for another recipient. Otherwise null. */
export function actualRecipientOf({ code, message }: ClusterduckError): string | null {
  return code === "CONFLICT" ? (/: this is coordinator "([^"]+)"$/.exec(message)?.[1] ?? null) : null;
}

type TierIdentity = Pick<LocalIdentity, "clusterId" | "incarnation">;

/** The tier's incarnation. The original tier uses its ID as its incarnation. Empty if neither is known yet. */
function incarnationOf({ clusterId, incarnation = "" }: TierIdentity): string {
  return incarnation === "" ? clusterId : incarnation;
}

function describeIncarnation(tier: TierIdentity): string {
  const { clusterId } = tier;
  const incarnation = incarnationOf(tier);
  if (incarnation === clusterId) return `the original coordinator tier ${clusterId}`;
  return `a restored copy (incarnation ${incarnation}) of ${clusterId === "" ? "its coordinator tier" : `coordinator tier ${clusterId}`}`;
}

/** Peers reconnect at least once a second, so one that has been silent for this long has stopped trying. */
const REFUSAL_EXPIRY_MS = 10_000;

/** Tracks rejected peers from another incarnation. Each is logged once, and reported while it keeps trying. */
export class RefusedPeers {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #refused = new Map<string, { readonly problem: MemberProblem; readonly atMs: number }>();

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock;
    this.#logger = logger;
  }

  record({ from, message, hint = "" }: IncarnationMismatch): void {
    if (this.problems().get(from)?.message !== message)
      this.#logger.warn("raft.peer_refused", { peer: from, problem: `${message}. ${hint}` });
    this.#refused.set(from, { problem: { message, hint }, atMs: this.#clock.monotonicMs() });
  }

  /** Maps each rejected peer to the reason and the hint for the operator. */
  problems(): ReadonlyMap<string, MemberProblem> {
    const nowMs = this.#clock.monotonicMs();
    for (const [from, { atMs }] of this.#refused)
      if (nowMs - atMs > REFUSAL_EXPIRY_MS) this.#refused.delete(from);
    return new Map([...this.#refused].map(([from, { problem }]) => [from, problem]));
  }
}
