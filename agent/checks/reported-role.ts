import { ROLE_FACT } from "../../common/model/observation.js";
import type { Observation, ReportedRole } from "../../common/model/observation.js";

export function withRole(observation: Observation, role: ReportedRole): Observation {
  return { ...observation, facts: { ...observation.facts, [ROLE_FACT]: role } };
}

/**
 * Adds the role that a command or module stated. A node that would pass without a valid role fails instead. A failure
 * that states no role says nothing about it, so `fall` applies as usual.
 * @param advice How to state a role.
 */
export function withStatedRole(observation: Observation, stated: unknown, advice: string): Observation {
  const { outcome, latencyMs } = observation;
  if (outcome === "inconclusive" || (outcome === "failed" && stated === undefined)) return observation;
  if (stated === "primary" || stated === "replica") return withRole(observation, stated);
  if (outcome === "failed") return withRole(observation, "none");
  const detail =
    stated === "none"
      ? "neither primary nor replica"
      : `${stated === undefined ? "no role" : `unknown role ${JSON.stringify(stated)}`}: ${advice}`;
  return withRole({ outcome: "failed", reason: "mismatch", detail, latencyMs }, "none");
}
