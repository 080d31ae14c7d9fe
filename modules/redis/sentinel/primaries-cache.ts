import { isDeepStrictEqual } from "node:util";

import { isOlderToken } from "../../../common/model/delivery.js";
import type { Clock } from "../../../common/async/clock.js";
import { formatAddress } from "../../../common/model/address.js";
import type { FencingToken } from "../../../common/model/delivery.js";
import type { NodeRef } from "../../../common/model/node.js";
import { KnownClusters, withoutProgress } from "./known-clusters.js";
import type { Instance, MasterGroup } from "./known-clusters.js";
import { reachableFrom } from "./records.js";
import type { SentinelTier } from "./records.js";
import type { PrimariesSnapshot } from "./wire.js";
import type { StoredPrimaries } from "../../../agent/state-store.js";

type StreamState = {
  readonly coordinatorId: string;
  readonly isConnected: boolean;
  readonly hasLeader: boolean;
};

/** The Redis clusters as the coordinators last reported them. The view stays valid while no coordinator is reachable. */
export class PrimariesCache {
  /** What clients are told: the reported view, corrected by `withhold`. */
  readonly clusters: KnownClusters;
  readonly #reported: KnownClusters;
  #local = { fenced: [] as readonly NodeRef[], hasLeader: false };
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** When a Sentinel query first found the stream to a coordinator disconnected, by coordinator ID. */
  readonly #disconnectedAtMs = new Map<string, number>();
  #stored: StoredPrimaries;
  #position: FencingToken = { term: 0, index: 0 };

  constructor(stored: StoredPrimaries, clock: Pick<Clock, "monotonicMs">) {
    this.#stored = stored;
    this.#clock = clock;
    this.#reported = new KnownClusters(clock, stored.clusters);
    this.clusters = new KnownClusters(clock, this.#corrected());
  }

  get stored(): StoredPrimaries {
    return this.#stored;
  }

  /** Ignores a stale snapshot, so clients never return to a former primary. Returns whether `stored` changed. */
  update({ position, ...snapshot }: PrimariesSnapshot): boolean {
    if (isOlderToken(position, this.#position)) return false;
    const before = this.#stored;
    this.#position = position;
    this.#reported.update(snapshot.clusters);
    this.clusters.update(this.#corrected());
    this.#stored = { ...snapshot, clusters: withoutProgress(this.#reported.all) };
    return !isDeepStrictEqual(before, this.#stored);
  }

  /** Keeps clients away from the local servers that are `fenced`, which the coordinators may not know of. */
  withhold(fenced: readonly NodeRef[], hasLeader: boolean): void {
    if (isDeepStrictEqual(this.#local, { fenced, hasLeader })) return;
    this.#local = { fenced, hasLeader };
    this.clusters.update(this.#corrected());
  }

  /** Describes the coordinators as the other sentinels, for replies to Redis Sentinel clients. */
  tier(
    self: { readonly id: string; readonly networkIdentity: string },
    streams: readonly StreamState[],
  ): SentinelTier {
    const { sentinels, quorum } = this.#stored;
    const connected = streams.filter(({ isConnected }) => isConnected).length;
    // A leader implies a quorum, even if this agent reaches fewer coordinators.
    const usable = streams.some(({ hasLeader }) => hasLeader) ? Math.max(connected, quorum) : 0;
    const others = reachableFrom(self.networkIdentity, sentinels).map((sentinel) => ({
      ...sentinel,
      downMs: this.#trackDowntimeMs(sentinel.id, streams),
    }));
    return { id: self.id, others, quorum, usable };
  }

  #corrected(): readonly MasterGroup[] {
    const { fenced, hasLeader } = this.#local;
    return this.#reported.all.map((group) => {
      const mark = (instance: Instance): Instance => {
        const addr = formatAddress({ kind: "tcp", host: instance.host, port: instance.port });
        const isFenced = fenced.some((node) => node.cluster === group.name && node.addr === addr);
        return isFenced ? { ...instance, isFenced } : instance;
      };
      // A primary can resume without the coordinators, and their last report must not hide it then.
      const { isFenced: _, ...unfenced } = group.primary;
      return {
        ...group,
        primary: mark(hasLeader ? group.primary : unfenced),
        replicas: group.replicas.map(mark),
      };
    });
  }

  #trackDowntimeMs(id: string, streams: readonly StreamState[]): number | null {
    const matching = streams.filter(({ coordinatorId }) => coordinatorId === id);
    if (matching.length === 0 || matching.some(({ isConnected }) => isConnected)) {
      this.#disconnectedAtMs.delete(id);
      return null;
    }
    const nowMs = this.#clock.monotonicMs();
    const lostAtMs = this.#disconnectedAtMs.get(id) ?? nowMs;
    this.#disconnectedAtMs.set(id, lostAtMs);
    return nowMs - lostAtMs;
  }
}
