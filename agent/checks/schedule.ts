import type { CheckConfig } from "../../common/config/checks/index.js";
import type { ScheduledNode, ObserverOverload } from "../../common/model/assignment.js";
import type { Observation, ObservationReport } from "../../common/model/observation.js";

export type ScheduleStats = {
  readonly checks: number;
  readonly runs: number;
  /** Median delay between the scheduled and the actual start of a check, over the last ten seconds. */
  readonly latenessP50Ms: number;
  /** The 99th percentile of the same delay. */
  readonly latenessP99Ms: number;
  /** Number of detected stalls of this process. */
  readonly stalls: number;
};

/** The check scheduler of agents and coordinators: runs checks at fixed intervals and reports every observation. */
export interface Schedule {
  /** Replaces the set of nodes. Unchanged nodes and checks keep their timing, connections and counters. */
  assign(nodes: readonly ScheduledNode[]): void;
  /** Confirms a suspected failure: checks a node, assigned or not, at the fast interval for `durationMs`. */
  probe(node: ScheduledNode, durationMs: number): void;
  /** Runs one check now on a separate connection, without changing any counters. `onOutput`: see `CheckContext`. */
  runOnce(node: ScheduledNode, check: CheckConfig, onOutput?: (text: string) => void): Promise<Observation>;
  /** The latest report of every check, however old. Sent first to a newly connected coordinator. */
  latest(): readonly ObservationReport[];
  /** How overloaded this observer is. A higher level extends the timeouts of its checks. */
  selfDoubt(): ObserverOverload;
  stats(): ScheduleStats;
  close(): void;
}
