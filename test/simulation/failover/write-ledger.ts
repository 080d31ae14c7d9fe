import { must } from "../../support/violation.js";
import type { Exemptions } from "./exemptions.js";
import type { RedisWrite } from "./redis-disk.js";
import { WRITE_BYTES } from "./redis-replication.js";
import type { FullSyncWatcher } from "./redis-replication.js";
import type { SimulatedRedis } from "./redis.js";

export type WriteLedgerOptions = {
  readonly servers: () => readonly SimulatedRedis[];
  readonly exemptions: Exemptions;
  /** `failover_policy.max_discard`. */
  readonly maxDiscardBytes: number;
};

/** Tracks acknowledged writes, and checks that no full sync replaces the last copy of one. */
export class WriteLedger {
  readonly #options: WriteLedgerOptions;
  /** When each write was acknowledged. The writes of an unattended server are exempt and not listed. */
  readonly #acknowledgedMs = new Map<number, number>();
  readonly #backedUp = new Set<number>();
  readonly #diverged = new Set<number>();

  constructor(options: WriteLedgerOptions) {
    this.#options = options;
  }

  onWrite(redis: SimulatedRedis, { write }: RedisWrite): void {
    if (this.#options.exemptions.isSetByStranger(redis)) this.#diverged.add(write);
    if (!this.#options.exemptions.isUnattended(redis)) this.#acknowledgedMs.set(write, redis.nowMs);
  }

  onPromotion(candidate: SimulatedRedis): void {
    for (const { entries } of this.#options.servers())
      for (const { write } of this.missing(entries, candidate.entries)) this.#diverged.add(write);
  }

  /**
   * Left behind by an earlier failover, or accepted by a replica that a stranger had promoted. It must be kept, but does
   * not make its server the freshest.
   */
  isDiverged({ write }: RedisWrite): boolean {
    return this.#diverged.has(write);
  }

  onBackup(entries: readonly RedisWrite[]): void {
    for (const { write } of entries) this.#backedUp.add(write);
  }

  /** The writes in `entries` that `other` lacks, of those acknowledged before `beforeMs`. */
  missing(
    entries: readonly RedisWrite[],
    other: readonly RedisWrite[],
    beforeMs = Infinity,
  ): readonly RedisWrite[] {
    const present = new Set(other.map(({ write }) => write));
    return entries.filter(
      ({ write }) => !present.has(write) && (this.#acknowledgedMs.get(write) ?? Infinity) < beforeMs,
    );
  }

  /** Its `onReceived` throws a Violation if the sync destroys writes. */
  watchFullSync(from: SimulatedRedis, to: SimulatedRedis): FullSyncWatcher {
    const { exemptions, maxDiscardBytes } = this.#options;
    let isExempt = exemptions.isSetByStranger(from) || exemptions.isSetByStranger(to);
    const isForeign = !this.#options.servers().includes(from);
    return {
      // Until the last byte is sent, the source's agent can still cancel the sync.
      onSent: () =>
        void (isExempt ||=
          (isForeign || exemptions.isUnattended(from)) && exemptions.isRacingReconnect(to, from)),
      onReceived: (snapshot) => {
        must(!isForeign || isExempt, "a foreign server is not trusted", () => `${to.addr} copies its data`);
        const destroyed = this.#lastCopies(to, snapshot);
        if (destroyed.length * WRITE_BYTES <= maxDiscardBytes) return;
        must(
          isExempt || exemptions.isUnattended(to),
          "no acknowledged write is destroyed",
          () => `a full sync from ${from.addr} replaces the last copy of ${destroyed.length} on ${to.addr}`,
        );
      },
    };
  }

  /** A running server's disk holds nothing that its memory lacks, so `entries` covers both. */
  #lastCopies(redis: SimulatedRedis, snapshot: readonly RedisWrite[]): readonly RedisWrite[] {
    let entries = this.missing(redis.entries, snapshot).filter(({ write }) => !this.#backedUp.has(write));
    for (const other of this.#options.servers())
      if (other !== redis && entries.length > 0) entries = [...this.missing(entries, other.entries)];
    return entries;
  }
}
