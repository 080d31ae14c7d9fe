/** The input and output of `planRestart()`. Durations count only the time that this leader has observed. */
import type { DrainStatus } from "../../common/model/restart.js";
import type { ReplicationSummary } from "../redis/failover/reports/replication-summary.js";
import type { StateView } from "../../coordinator/state/model.js";
import type { RestartNode, RestartRecord, RestartStep } from "../../coordinator/state/restarts/model.js";

export type RestartView = {
  readonly state: StateView;
  readonly restart: RestartRecord;
  /** Null unless the restart is of a Redis cluster with replicas. */
  readonly replication: ReplicationSummary | null;
  /** Why the last switchover failed, until it may be tried again. Otherwise null. */
  readonly switchoverProblem: string | null;
  /** The time since the restart last made progress or changed its status. */
  readonly idleMs: number;
  readonly observe: (entry: RestartNode) => NodeObservation;
};

export type NodeObservation = {
  /** The time in the current phase. */
  readonly elapsedMs: number;
  /** The node's local agent. */
  readonly agent: string;
  /** Why the agent cannot run the command. Null if it can. */
  readonly agentProblem: string | null;
  readonly agentAbsentMs: number;
  /** In phase `draining`. */
  readonly drain: DrainObservation | null;
  /** In phase `restarting`, the command's result once the agent has reported it. */
  readonly outcome: NonNullable<RestartNode["outcome"]> | null;
  /** In phase `recovering`: every health check has passed `rise` times since the command ended. */
  readonly hasFreshPasses: boolean;
};

type DrainObservation = Omit<DrainStatus, "countedAtMs"> & {
  /** Every proxy has counted its connections since the last one confirmed the drain. */
  readonly isCounted: boolean;
  /** The time since all proxies first confirmed the drain, and how long one has been unconfirmed without a break. */
  readonly confirmedMs: number;
  readonly unconfirmedMs: number;
};

/** `at` is the node's position in the restart. */
export type RestartAction =
  | { readonly kind: "step"; readonly at: number; readonly step: RestartStep }
  | { readonly kind: "switchOver"; readonly at: number }
  | { readonly kind: "wait"; readonly reasons: ReadonlyMap<number, string> };
