/** What an agent says of a node by itself when a HAProxy asks it: the tier's decision counts, while there is one. */
import type { CheckConfig } from "../../common/config/model.js";
import { ABSTAIN_LEVEL, freshnessMs } from "../../common/model/assignment.js";
import type { ScheduledNode, ObserverOverload } from "../../common/model/assignment.js";
import { isSilence } from "../../common/model/observation.js";
import type { ObservationReport } from "../../common/model/observation.js";

/** `hold`: changes nothing. */
export type OwnWord =
  | { readonly kind: "up" }
  | { readonly kind: "hold" }
  | { readonly kind: "down"; readonly reason: string };

export type OwnSight = {
  /** The node and its checks; null when nobody has told this agent to look at it. */
  readonly node: ScheduledNode | null;
  /** The newest report of each of its checks. */
  readonly reports: readonly ObservationReport[];
  /** Some coordinator is there, and has a leader. */
  readonly isTierDeciding: boolean;
  readonly selfDoubt: ObserverOverload;
  /** Monotonic milliseconds, as in the reports. */
  readonly nowMs: number;
};

/**
 * Down is a node whose process has exited, whoever lives: the tier decides the same. All else is the tier's to
 * decide, and its agents say "up"; without a tier, one check that fails `fall` times in a row takes the node out, and
 * all that pass `rise` times bring it back. Whatever is old, mixed or heard by a deaf observer changes nothing. Pure.
 */
export function ownWord(sight: OwnSight): OwnWord {
  const { node, isTierDeciding } = sight;
  const checks = (node?.checks ?? []).map((check) => ({ check, report: freshReport(check, sight) }));
  const exited = checks.find(({ report }) => report?.hasProcessExited === true);
  if (exited !== undefined) return { kind: "down", reason: "process exited" };
  if (isTierDeciding) return { kind: "up" };
  for (const { check, report } of checks) {
    if (report?.observation.outcome === "failed" && report.consecutive >= check.fall)
      return { kind: "down", reason: `${check.id}: ${report.observation.reason}` };
  }
  const isPassing = checks.every(({ check, report }) => report !== null && isPassed(check, report));
  return { kind: checks.length > 0 && isPassing ? "up" : "hold" };
}

/** Null: none that counts. */
function freshReport(check: CheckConfig, { reports, selfDoubt, nowMs }: OwnSight): ObservationReport | null {
  const report = reports.find((each) => each.check === check.id) ?? null;
  if (report === null || nowMs - report.takenAtMs > freshnessMs(check, selfDoubt.level)) return null;
  return selfDoubt.level >= ABSTAIN_LEVEL && isSilence(report.observation) ? null : report;
}

function isPassed(check: CheckConfig, { observation, consecutive }: ObservationReport): boolean {
  return (
    (observation.outcome === "passed" || observation.outcome === "degraded") && consecutive >= check.rise
  );
}
