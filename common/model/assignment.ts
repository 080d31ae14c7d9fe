import type { CheckConfig, ClusterType } from "../config/model.js";
import type { NodeRef } from "./node.js";

/** A node with the checks that somebody has to run against it. */
export type ScheduledNode = {
  readonly node: NodeRef;
  /** A node removed and added again has a new epoch and starts with fresh counters. */
  readonly epoch: number;
  readonly clusterType: ClusterType;
  readonly checks: readonly CheckConfig[];
  /** Where the node stands, when known: losing targets in several zones at once makes an observer doubt itself. */
  readonly zone?: string;
  /** This Redis takes writes only while the agent beside it holds a lease for it; left out: always. */
  readonly guard?: Guard;
};

/**
 * Stands in where a cluster has no checks. No schedule runs it: the agent tells what the keeper of a server knows, that
 * the process runs and has taken a connection, or that it has exited.
 */
export const KEEPER_CHECK: CheckConfig = {
  id: "process",
  type: "tcp",
  options: {},
  everyMs: 1_000,
  timeoutMs: 1_000,
  fall: 1,
  rise: 1,
};

export type Guard = {
  /** Addresses of the other nodes of its cluster: while all follow it, it needs no lease. Empty: it always does. */
  readonly others: readonly string[];
  /** The same nodes by their configured addresses. Absent where those are the same, and from older coordinators. */
  readonly peers?: readonly string[];
};

/** How far an observer trusts itself, after Lifeguard (Dadgar et al., 2018). */
export type SelfDoubt = {
  /** 0: sure. Timeouts stretch by (1 + level): a busy observer is patient. `ABSTAIN_LEVEL`, the most: it may be deaf. */
  readonly level: number;
  readonly cause: string;
  readonly loopDelayP99Ms: number;
  /** Kernel's CPU pressure "some avg10" in percent; -1 where the kernel does not tell. */
  readonly cpuPressure: number;
};

/** Self-doubt from which the silence that an observer hears does not count. What answers it counts always. */
export const ABSTAIN_LEVEL = 4;

/** The shortest time for which a report counts, so that fast checks survive a short silence. Milliseconds. */
const FRESH_MIN_MS = 5_000;

/** How long a report counts: three intervals with their timeouts, stretched as a busy observer stretches them. */
export function freshnessMs(check: CheckConfig, doubtLevel: number): number {
  return Math.max(3 * (check.everyMs + check.timeoutMs), FRESH_MIN_MS) * stretch(doubtLevel);
}

export function stretch(doubtLevel: number): number {
  return 1 + doubtLevel;
}
