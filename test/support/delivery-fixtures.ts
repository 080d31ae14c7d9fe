/** Fixtures for tests of delivering generations to proxies. */
import type { ApplyOutcome, Bundle, ProxyHealth } from "../../common/model/delivery.js";
import type { DeliveryOptions } from "../../coordinator/deliver/delivery.js";

/** A bundle without files, for tests that only follow its delivery. */
export function bundleFixture(generation: string, changes: Partial<Bundle> = {}): Bundle {
  return {
    balancer: "front",
    kind: "haproxy",
    generation,
    files: [],
    fencing: { term: 1, index: 1 },
    isUrgent: false,
    ...changes,
  };
}

/** An applier's outcome: a successful reload, unless `changes` overrides it. */
export function outcomeOf(
  { balancer, generation, fencing }: Pick<Bundle, "balancer" | "generation" | "fencing">,
  changes: Partial<ApplyOutcome> = {},
): ApplyOutcome {
  return {
    balancer,
    wantedGeneration: generation,
    appliedGeneration: generation,
    observedGeneration: generation,
    error: "",
    warnings: [],
    method: "reload",
    durationMs: 1,
    fencing,
    ...changes,
  };
}

/** A stub for load balancers that do not use Envoy. */
export const NO_ENVOYS: DeliveryOptions["envoys"] = {
  setBundles: () => undefined,
  retry: () => undefined,
  forget: () => undefined,
  statuses: () => [],
};

/** The health of a proxy that has no problems and reports no statistics. */
export const HEALTHY_PROXY: ProxyHealth = {
  problem: "",
  unanswered: [],
  silentSinceMs: null,
  connections: null,
  traffic: null,
};
