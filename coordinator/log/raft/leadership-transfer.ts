import { findMember } from "./membership/membership.js";
import type { Replication } from "./replication/replication.js";
import type { TransferResult } from "./ready.js";
import type { LocalMember } from "./local-member.js";

type Transfer = { readonly to: string; ageTicks: number; isSent: boolean };

/**
 * Transfers leadership to another voter (dissertation, section 3.10). It is discarded when the leader steps down, so an
 * interrupted transfer leaves no state behind.
 */
export class LeadershipTransfer {
  readonly #self: LocalMember;
  readonly #replication: Replication;
  #transfer: Transfer | null = null;

  constructor(self: LocalMember, replication: Replication) {
    this.#self = self;
    this.#replication = replication;
  }

  /** The transfer's target, or null if there is none. The leader appends nothing meanwhile, so it can catch up. */
  get successor(): string | null {
    return this.#transfer?.to ?? null;
  }

  /** `to` defaults to the most up-to-date voter. */
  begin(to: string | undefined): TransferResult {
    const { id, membership } = this.#self;
    if (to === id) return { isAccepted: false, reason: "alreadyLeader" };
    const successor = to ?? this.#bestSuccessor;
    if (successor === null) return { isAccepted: false, reason: "notInContact" };
    if (findMember(membership, successor)?.role !== "voter") return { isAccepted: false, reason: "notVoter" };
    if (!this.#replication.isInContact(successor)) return { isAccepted: false, reason: "notInContact" };
    if (this.#transfer?.to !== successor) this.#transfer = { to: successor, ageTicks: 0, isSent: false };
    this.advance();
    return { isAccepted: true, to: successor };
  }

  /** Aborts after an election timeout, so that a dead successor does not block proposals forever. */
  tick(): void {
    if (this.#transfer === null) return;
    this.#transfer.ageTicks++;
    if (this.#transfer.ageTicks >= this.#self.config.electionTicks) this.#transfer = null;
  }

  /** Sends `timeoutNow` once the successor has caught up. */
  advance(): void {
    const transfer = this.#transfer;
    if (transfer === null || transfer.isSent) return;
    if (this.#matchOf(transfer.to) < this.#self.log.last.index) return;
    transfer.isSent = true;
    this.#self.send(transfer.to, { kind: "timeoutNow" });
  }

  /** Sends `timeoutNow` without waiting for the successor to catch up, because the leader is stepping down. */
  handOff(): void {
    const successor = this.#bestSuccessor;
    if (successor !== null) this.#self.send(successor, { kind: "timeoutNow" });
  }

  /** The reachable voter with the highest match index. The first one wins a tie. */
  get #bestSuccessor(): string | null {
    const { id, voters } = this.#self;
    const candidates = voters.filter((voter) => voter !== id && this.#replication.isInContact(voter));
    return candidates.reduce<string | null>(
      (best, voter) => (best === null || this.#matchOf(voter) > this.#matchOf(best) ? voter : best),
      null,
    );
  }

  #matchOf(peer: string): number {
    return this.#replication.peers.get(peer)?.match ?? 0;
  }
}
