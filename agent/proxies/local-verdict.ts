/** The agent's own verdict on a node, for HAProxy's agent check. */
import type { CheckConfig } from "../../common/config/checks/index.js";
import { ABSTAIN_LEVEL, freshnessMs } from "../../common/model/assignment.js";
import type { ScheduledNode, ObserverOverload } from "../../common/model/assignment.js";
import { isSilence } from "../../common/model/observation.js";
import type { ObservationReport } from "../../common/model/observation.js";

/** `hold` leaves the server's state in HAProxy unchanged. */
export type LocalVerdict =
  | { readonly kind: "up" }
  | { readonly kind: "hold" }
  | { readonly kind: "down"; readonly reason: string };

export type LocalVerdictInput = {
  /** The node and its checks. Null if the node is not assigned to this agent. */
  readonly node: ScheduledNode | null;
  /** The node is a container that is not running, so a check that passes has reached another program. */
  readonly isStopped?: boolean;
  /** The latest report of each check. */
  readonly reports: readonly ObservationReport[];
  /** Whether a connected coordinator knows a leader. */
  readonly hasLeader: boolean;
  readonly selfDoubt: ObserverOverload;
  /** Monotonic milliseconds, as in the reports. */
  readonly nowMs: number;
};

/**
 * A node whose process has exited is always down; the coordinators would decide the same. Otherwise the verdict is "up"
 * while there is a leader, which leaves the decision to the coordinators. Without a leader, the node is down when one
 * check fails `fall` times in a row, and up when all pass `rise` times. Anything else is "hold". Pure.
 */
export function localVerdictOf(input: LocalVerdictInput): LocalVerdict {
  const { node, hasLeader } = input;
  const checks = (node?.checks ?? []).map((check) => ({ check, report: freshReport(check, input) }));
  const exited = checks.find(({ report }) => report?.hasProcessExited === true);
  if (exited !== undefined) return { kind: "down", reason: "process exited" };
  if (hasLeader) return { kind: "up" };
  if (node !== null && input.isStopped === true) return { kind: "down", reason: "container stopped" };
  for (const { check, report } of checks) {
    if (report?.observation.outcome === "failed" && report.consecutive >= check.fall)
      return { kind: "down", reason: `${check.id}: ${report.observation.reason}` };
  }
  const isPassing = checks.every(({ check, report }) => report !== null && isPassed(check, report));
  return { kind: checks.length > 0 && isPassing ? "up" : "hold" };
}

/** The check's latest report. Null if it is missing, stale, or a timeout seen by a fully overloaded observer. */
function freshReport(
  check: CheckConfig,
  { reports, selfDoubt, nowMs }: LocalVerdictInput,
): ObservationReport | null {
  const report = reports.find((each) => each.check === check.id) ?? null;
  if (report === null || nowMs - report.takenAtMs > freshnessMs(check, selfDoubt.level)) return null;
  return selfDoubt.level >= ABSTAIN_LEVEL && isSilence(report.observation) ? null : report;
}

function isPassed(check: CheckConfig, { observation, consecutive }: ObservationReport): boolean {
  return (
    (observation.outcome === "passed" || observation.outcome === "degraded") && consecutive >= check.rise
  );
}
