import type { ControlContext } from "../context.js";

type FreshnessContext = Pick<ControlContext, "replica" | "tier" | "clock">;

/** How fresh a response is: the applied log index, and the seconds since the last contact with a leader. */
export function freshnessHeaders({ replica, tier, clock }: FreshnessContext): Record<string, string> {
  const knownAtMs = tier.knownAtMs() ?? replica.state.atMs;
  const ageSeconds = Math.max(0, Math.floor((clock.wallMs() - knownAtMs) / 1_000));
  return {
    "clusterduck-index": String(replica.state.index),
    age: String(ageSeconds),
    "cache-control": "no-store",
  };
}
