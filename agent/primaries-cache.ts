import { isDeepStrictEqual } from "node:util";

import { isOlderToken } from "../appliers/file/apply-queue.js";
import type { Clock } from "../common/async/clock.js";
import type { FencingToken } from "../common/model/delivery.js";
import { KnownClusters, withoutProgress } from "../sentinel/known-clusters.js";
import { reachableFrom } from "../sentinel/records.js";
import type { SentinelTier } from "../sentinel/records.js";
import type { PrimariesSnapshot } from "../sentinel/wire.js";

/** What the agent stores, so that it can serve Sentinel clients after a restart without a coordinator. */
export type KeptPrimaries = Omit<PrimariesSnapshot, "position">;

export const NOTHING_TOLD: KeptPrimaries = { clusters: [], sentinels: [], quorum: 1 };

type Stream = {
  readonly coordinatorId: string;
  readonly isConnected: boolean;
  /** The coordinator knows a leader. */
  readonly isDeciding: boolean;
};

/** The Redis clusters as the coordinators last reported them. The view stays valid while no coordinator is reachable. */
export class PrimariesTold {
  readonly clusters: KnownClusters;
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** By coordinator ID: since when a Sentinel client could see that its stream is lost. */
  readonly #lostAtMs = new Map<string, number>();
  #kept: KeptPrimaries;
  #position: FencingToken = { term: 0, index: 0 };

  constructor(kept: KeptPrimaries, clock: Pick<Clock, "monotonicMs">) {
    this.#kept = kept;
    this.#clock = clock;
    this.clusters = new KnownClusters(clock, kept.clusters);
  }

  get kept(): KeptPrimaries {
    return this.#kept;
  }

  /** Ignores a report that is older than the last one, so clients never go back. Returns whether `kept` changed. */
  take({ position, ...told }: PrimariesSnapshot): boolean {
    if (isOlderToken(position, this.#position)) return false;
    const before = this.#kept;
    this.#position = position;
    this.clusters.update(told.clusters);
    this.#kept = { ...told, clusters: withoutProgress(this.clusters.all) };
    return !isDeepStrictEqual(before, this.#kept);
  }

  tier(
    self: { readonly id: string; readonly networkIdentity: string },
    streams: readonly Stream[],
  ): SentinelTier {
    const { sentinels, quorum } = this.#kept;
    const connected = streams.filter(({ isConnected }) => isConnected).length;
    // A leader implies a majority, however few coordinators this agent reaches.
    const usable = streams.some(({ isDeciding }) => isDeciding) ? Math.max(connected, quorum) : 0;
    const others = reachableFrom(self.networkIdentity, sentinels).map((sentinel) => ({
      ...sentinel,
      downMs: this.#downMs(sentinel.id, streams),
    }));
    return { id: self.id, others, quorum, usable };
  }

  #downMs(id: string, streams: readonly Stream[]): number | null {
    const own = streams.filter(({ coordinatorId }) => coordinatorId === id);
    if (own.length === 0 || own.some(({ isConnected }) => isConnected)) {
      this.#lostAtMs.delete(id);
      return null;
    }
    const nowMs = this.#clock.monotonicMs();
    const lostAtMs = this.#lostAtMs.get(id) ?? nowMs;
    this.#lostAtMs.set(id, lostAtMs);
    return nowMs - lostAtMs;
  }
}
