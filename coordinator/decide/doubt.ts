/** Whether the committed state "healthy" is backed by what this coordinator has observed. */
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { isResponding } from "../evidence/evidence.js";
import type { EvaluatedNode } from "./node-evaluator.js";
import type { Tally } from "./tally.js";

/** `failing`: the verdict is down or degraded. `unchecked`: there is no verdict, and a check has not passed. */
export type Doubt = "failing" | "unchecked";

/** Null if the node is observed to be healthy. An inconclusive check is a problem of its own. */
export function doubtOf(
  { verdict, evidence }: EvaluatedNode,
  tally: Tally,
  { checks }: Pick<ClusterConfig, "checks">,
): Doubt | null {
  const state = tally.kind === "decided" ? tally.state : verdict.state;
  if (state !== "unknown") return state === "healthy" ? null : "failing";
  const results = evidence.filter((each) => isResponding(each) || each.status === "inconclusive");
  return checks.every(({ id }) => results.some(({ check }) => check.id === id)) ? null : "unchecked";
}
