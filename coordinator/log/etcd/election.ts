import { LeadershipListeners } from "../leadership-listeners.js";
import type { Leadership } from "../replicated-log.js";
import type { EtcdContext } from "./context.js";
import { isAbsent, isPresent, put } from "./client/operations.js";
import type { LeaderKey } from "./tier-record.js";

type ElectionOptions = EtcdContext & {
  /** This coordinator's etcd lease, or null if it has no valid one. */
  readonly lease: () => bigint | null;
  /** Reads all committed entries and the leader key. */
  readonly catchUp: () => Promise<void>;
  readonly onFailed: (thrown: unknown) => Promise<void>;
  /** Called after each campaign, whatever its result. */
  readonly onCampaigned: () => void;
};

/** Leader election. The leader holds the leader key under its lease, and the key's revision determines the term. */
export class EtcdElection {
  readonly listeners: LeadershipListeners;
  readonly #options: ElectionOptions;
  /** The revision of the leader key under which this coordinator has read all earlier entries. */
  #caughtUpRevision = 0n;
  #isCampaigning = false;
  /** The leadership last reported to the listeners. It keeps the term known after the leader key has expired. */
  #announced: Leadership | null = null;

  constructor(options: ElectionOptions) {
    this.#options = options;
    this.listeners = new LeadershipListeners(options.logger);
  }

  /** The current leader, or null if unknown. This coordinator counts as the leader only after it has caught up. */
  leader(): (LeaderKey & { readonly term: number }) | null {
    const { record, memberId, signal } = this.#options;
    const { leader } = record;
    const lease = this.#options.lease();
    if (leader === null || lease === null || record.member(memberId) === null || signal.aborted) return null;
    const isCaughtUp = leader.lease === lease && leader.revision === this.#caughtUpRevision;
    return leader.id === memberId && !isCaughtUp ? null : { ...leader, term: this.#termOf(leader) };
  }

  /**
   * The current leadership. Notifies the listeners if it has changed. The lease expires without an event, and a caller
   * that has seen that must also be notified of the renewal.
   */
  announce(): Leadership {
    const { record, memberId } = this.#options;
    const leader = this.leader();
    const leaderId = leader?.id ?? null;
    const term = leader?.term ?? Math.max(this.#announced?.term ?? 0, this.#termOf(record.leader));
    if (leaderId !== this.#announced?.leaderId || term !== this.#announced.term) {
      this.#announced = { leaderId, term, isLeader: leaderId === memberId };
      this.listeners.announce(this.#announced);
    }
    return this.#announced;
  }

  /** Takes the leader key if it is free, and catches up if this coordinator holds it, as it may after a transfer. */
  async campaign(): Promise<void> {
    const { client, keys, record, memberId, catchUp, onFailed, onCampaigned, signal } = this.#options;
    const lease = this.#options.lease();
    if (lease === null || this.#isCampaigning || signal.aborted) return;
    const isOurs = (holder: LeaderKey): boolean => holder.id === memberId && holder.lease === lease;
    const { leader } = record;
    if (leader !== null && (!isOurs(leader) || leader.revision === this.#caughtUpRevision)) return;
    this.#isCampaigning = true;
    try {
      if (leader === null) {
        await client.transact({
          compare: [isAbsent(keys.leader), isPresent(keys.member(memberId))],
          success: [put(keys.leader, memberId, lease)],
        });
      }
      await catchUp();
      const winner = record.leader;
      if (winner !== null && isOurs(winner)) this.#caughtUpRevision = winner.revision;
    } catch (thrown) {
      // The next lease renewal starts another campaign.
      await onFailed(thrown);
    } finally {
      this.#isCampaigning = false;
    }
    onCampaigned();
  }

  #termOf(leader: LeaderKey | null): number {
    return (this.#options.record.identity?.termBase ?? 0) + Number(leader?.revision ?? 0n);
  }
}
