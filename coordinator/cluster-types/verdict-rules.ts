/** What a cluster's type changes in the verdict on a node, and how the verdict explains that to operators. */
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { formatDuration } from "../../common/text/duration.js";

export type VerdictRules = {
  /** A failure is conclusive only with evidence from the node's own host. */
  readonly needsLocalProof: boolean;
  /** For how long a node that does not respond is degraded before it is down. */
  readonly patienceMs: number;
  /** For how long a busy node is degraded before it is down. */
  readonly busyTimeoutMs: number;
};

export const DEFAULT_VERDICT_RULES: VerdictRules = {
  needsLocalProof: false,
  patienceMs: 0,
  busyTimeoutMs: CONFIG_DEFAULTS.failover.busyTimeoutMs,
};

/** Explains a verdict on evidence that `screenEvidence` has marked as foreign. */
export const FOREIGN_PROCESS_RULE = "the coordinator probe reached another Redis process";

export function describePatience({ patienceMs }: VerdictRules): string {
  return `a primary may be silent for ${formatDuration(patienceMs)} (failover_policy.down_after)`;
}

export function describeBusyTimeout({ busyTimeoutMs }: VerdictRules): string {
  return `busy for more than ${busyTimeoutMs / 1_000} s (failover_policy.busy_timeout)`;
}
