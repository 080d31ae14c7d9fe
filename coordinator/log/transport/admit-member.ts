import { timingSafeEqual } from "node:crypto";
import type { Clock } from "../../../common/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logger.js";
import type { TlsIdentity } from "../../../common/tls/identity.js";

/** Who belongs to the tier, as far as this member knows. Who joined since it last heard of the others proves it. */
export type Roll = {
  readonly isMember: (id: string) => boolean;
  /** Ids are not used twice: it stays so. */
  readonly isRemoved: (id: string) => boolean;
  /** What only members can make, for the coordinator of that id; empty while this one cannot. */
  readonly proofFor: (id: string) => Uint8Array;
};

/** Who this member is on the wire. */
export type OwnName = {
  readonly memberId: string;
  /** Empty while the tier has no name: then it is not compared. */
  readonly clusterId: string;
  /** Which beginning of the tier it belongs to; empty or left out: the first. */
  readonly incarnation?: string;
};

type Sender = {
  readonly clusterId: string;
  readonly incarnation?: string;
  readonly from: string;
  readonly to: string;
};

/**
 * The tier began anew on one side, under the same name, and the other side goes on as it was. They may not meet in
 * one quorum, and operators on both sides have to know.
 */
export class OtherIncarnation extends ClusterduckError {
  /** The member that was refused. */
  readonly from: string;

  constructor(own: OwnName, sender: Sender) {
    const { from } = sender;
    super(
      "CONFLICT",
      `Rejected coordinator "${from}": it belongs to ${described(sender)}, but "${own.memberId}" belongs to ${described(own)}`,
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
 * Whether what comes from a sender is for us, and really from it. Anything else would let a member that was
 * copied, or set up with a wrong address, take part in a quorum that it does not belong to.
 * @throws ClusterduckError CONFLICT or PERMISSION_DENIED, which the sender's operator gets to read.
 */
export function admit(own: OwnName, sender: Sender, identity: TlsIdentity | null): void {
  const { clusterId, from, to } = sender;
  if (identity !== null && identity.name !== from) {
    throw new ClusterduckError(
      "PERMISSION_DENIED",
      `Rejected coordinator "${from}": its certificate was issued to "${identity.name}"`,
      { hint: `Give coordinator "${from}" its own certificate` },
    );
  }
  if (own.clusterId !== "" && clusterId !== "" && clusterId !== own.clusterId) {
    throw new ClusterduckError(
      "CONFLICT",
      `Rejected coordinator "${from}": it belongs to coordinator tier ${clusterId}, but "${own.memberId}" belongs to ${own.clusterId}`,
      { hint: `Check the address that "${from}" uses for "${to}", and the data directory of "${from}"` },
    );
  }
  const [theirs, ours] = [incarnationOf(sender), incarnationOf(own)];
  if (theirs !== "" && ours !== "" && theirs !== ours) throw new OtherIncarnation(own, sender);
  if (to !== own.memberId) {
    throw new ClusterduckError(
      "CONFLICT",
      `Rejected messages for coordinator "${to}": this is coordinator "${own.memberId}"`,
      { hint: `Check the Raft address of "${to}": duckctl coordinators list -o wide` },
    );
  }
  if (from === own.memberId) {
    throw new ClusterduckError(
      "CONFLICT",
      `Rejected coordinator "${from}": this coordinator has the same ID`,
      { hint: "Give each coordinator a unique coordinator.id" },
    );
  }
}

/** Protocol constant: `recover-quorum` of every released version recognises a removal by this message suffix. */
const REMOVED = "was removed from this tier";

/**
 * A certificate says who somebody is, and neither that it has joined nor that it is still a member. Raft itself has
 * to believe a leader that it does not know, which anybody else could claim to be.
 * @throws ClusterduckError PERMISSION_DENIED
 */
export function refuseOutsider(id: string, proof: Uint8Array, roll: Roll): void {
  refuseRemoved(id, roll);
  if (roll.isMember(id)) return;
  const expected = roll.proofFor(id);
  const isProved =
    expected.length > 0 && proof.length === expected.length && timingSafeEqual(expected, proof);
  if (isProved) return;
  throw new ClusterduckError(
    "PERMISSION_DENIED",
    `Coordinator "${id}" is not a member of this coordinator tier`,
    {
      hint: `Add it: duckctl coordinators add ${id}`,
    },
  );
}

/** @throws ClusterduckError PERMISSION_DENIED */
export function refuseRemoved(id: string, { isRemoved }: Pick<Roll, "isRemoved">): void {
  if (isRemoved(id)) throw removed(id);
}

/** What `refuseRemoved` throws. */
export function removed(id: string): ClusterduckError {
  return new ClusterduckError("PERMISSION_DENIED", `Coordinator "${id}" ${REMOVED}`, {
    hint: "Stop it. To add it again, give it a new coordinator.id and an empty data directory, and run: duckctl coordinators add NEW_ID",
  });
}

/** Whether a member that was asked has refused because the one who asked was removed. */
export function saysRemoved({ code, message }: ClusterduckError): boolean {
  return code === "PERMISSION_DENIED" && message.endsWith(REMOVED);
}

type Beginning = Pick<OwnName, "clusterId" | "incarnation">;

/** The first one has the tier's own name, also for those who know of no other. Empty: not known yet. */
function incarnationOf({ clusterId, incarnation = "" }: Beginning): string {
  return incarnation === "" ? clusterId : incarnation;
}

function described(beginning: Beginning): string {
  const { clusterId } = beginning;
  const incarnation = incarnationOf(beginning);
  if (incarnation === clusterId) return `the original coordinator tier ${clusterId}`;
  return `a restored copy (incarnation ${incarnation}) of ${clusterId === "" ? "its coordinator tier" : `coordinator tier ${clusterId}`}`;
}

/** Members try again every second at least; whoever has not for this long has gone. Milliseconds. */
const GONE_MS = 10_000;

/** Those that call this member and belong to another incarnation of its tier: told once, and shown while they go on. */
export class RefusedPeers {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #refused = new Map<string, { readonly problem: string; readonly atMs: number }>();

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock;
    this.#logger = logger;
  }

  note({ from, message, hint = "" }: OtherIncarnation): void {
    const problem = `${message}. ${hint}`;
    if (this.problems().get(from) !== problem)
      this.#logger.warn("raft.peer_refused", { peer: from, problem });
    this.#refused.set(from, { problem, atMs: this.#clock.monotonicMs() });
  }

  /** By member, why it is refused, and what to do. */
  problems(): ReadonlyMap<string, string> {
    const nowMs = this.#clock.monotonicMs();
    for (const [from, { atMs }] of this.#refused) if (nowMs - atMs > GONE_MS) this.#refused.delete(from);
    return new Map([...this.#refused].map(([from, { problem }]) => [from, problem]));
  }
}
