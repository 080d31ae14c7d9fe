/**
 * An Envoy stores nothing, so after a start it serves nothing until a coordinator responds. Any committed configuration
 * is better than that, and cannot be older than what such an Envoy has.
 */
import { TYPE_URL_PREFIX, XDS_TYPES } from "../../../common/model/envoy-resources.js";
import type {
  DeltaDiscoveryRequest,
  DiscoveryRequest,
} from "../../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import { renderBalancer } from "../../render/render.js";
import type { StateView } from "../../state/model.js";
import { rolloutHoldOf } from "../../state/proxies/rollouts.js";
import { toXdsSnapshot } from "./snapshot.js";
import type { XdsSnapshot } from "./snapshot.js";

export type XdsRequest = DiscoveryRequest | DeltaDiscoveryRequest;

/** Whether a stream's first request shows that its sender lacks even the resources from which all others follow. */
export function isColdStart(first: XdsRequest, isClient: boolean): boolean {
  if (first.typeUrl !== TYPE_URL_PREFIX + XDS_TYPES[isClient ? "listeners" : "clusters"]) return false;
  return "versionInfo" in first
    ? first.versionInfo === ""
    : Object.keys(first.initialResourceVersions).length === 0;
}

/** Renders one Envoy's configuration from the state as it is. Null if that fails. */
export function storedSnapshot(state: StateView, balancer: string, proxy: string): XdsSnapshot | null {
  const rollout = state.rollouts.get(balancer);
  const isHeld = rolloutHoldOf(rollout, proxy) !== null;
  const settings = isHeld ? rollout?.before : state.config.value.balancers[balancer];
  const rendering = settings && renderBalancer(state, settings);
  if (rendering?.kind !== "rendered") return null;
  return toXdsSnapshot(rendering.generation, rendering.files[0]?.text ?? "", null);
}

/** In this time, an Envoy with the generated bootstrap file tries several coordinators. */
const SEARCH_MS = 1_000;
/** Longer than the 30 s that Envoy waits at most between attempts, by default. */
const FORGET_MS = 60_000;
const SEARCHES_MAX = 10_000;

/** Gives a starting Envoy time to find a coordinator with a leader, whose state may be newer. */
export class LeaderSearches {
  /** The monotonic time of each Envoy's first attempt, oldest first. */
  readonly #sinceMs = new Map<string, number>();

  /** Records an attempt. True if the Envoy keeps coming back, which shows that no other coordinator serves it. */
  hasFailed(envoy: string, nowMs: number): boolean {
    for (const [name, sinceMs] of this.#sinceMs) {
      if (nowMs - sinceMs < FORGET_MS && this.#sinceMs.size < SEARCHES_MAX) break;
      this.#sinceMs.delete(name);
    }
    const sinceMs = this.#sinceMs.get(envoy) ?? nowMs;
    const hasFailed = nowMs - sinceMs >= SEARCH_MS;
    if (hasFailed) this.#sinceMs.delete(envoy);
    else this.#sinceMs.set(envoy, sinceMs);
    return hasFailed;
  }
}
