import type { Clock } from "../../common/async/clock.js";
import type { Logger } from "../../common/logging/logger.js";
import type { ClusterView } from "../redis/failover/view.js";
import type { Replica } from "../../coordinator/replica/replica.js";
import type { KubernetesCondition } from "../../coordinator/state/tier/model.js";
import type { KubernetesApi } from "./api-client.js";

/** What the tasks of one term of leadership share. */
export type TaskContext = {
  readonly api: Pick<KubernetesApi, "get" | "patch" | "apply">;
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly viewOf: (cluster: string) => Promise<ClusterView>;
  /** The IP addresses that an agent reports for its pod. */
  readonly addressesOf: (agentId: string | null) => readonly string[];
  readonly term: number;
  /**
   * Throws unless a quorum confirms this leader. Call it between reading an object and writing it with the
   * `resourceVersion` that was read: a former leader then fails either here or at the write.
   */
  readonly confirmLeadership: () => Promise<void>;
  /** Aborts when the term ends. */
  readonly signal: AbortSignal;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type ServiceTarget = {
  readonly cluster: string;
  readonly statefulSet: string;
  readonly service: string;
};

export type TaskImpact = Pick<KubernetesCondition, "severity" | "consequence" | "selected">;

/** The reconciliation of one Kubernetes object. */
export interface ObjectTask {
  /** The kind and name, such as "Service cache-primary". */
  readonly object: string;
  /** Empty for the coordinators' StatefulSet. */
  readonly cluster: string;
  /** Summarizes the desired state. When it changes, the object is reconciled immediately. */
  desired?(): Promise<string>;
  /** Such a change also cancels a pending attempt. With frequent changes and a slow API server, none would finish. */
  readonly isUrgent?: boolean;
  reconcile(signal: AbortSignal): Promise<void>;
  /** What it means for users that `reconcile` does not succeed. */
  impact(reported: KubernetesCondition | undefined): TaskImpact;
}
