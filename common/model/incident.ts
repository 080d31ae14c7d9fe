import type { NodeState } from "./node.js";

/** The reason for a notification about an incident. "over" means resolved. */
export type IncidentPhase =
  | "opened"
  /** More nodes have failed since the last notification, or no healthy node is left. */
  | "worse"
  /** The incident was not acknowledged in time. */
  | "unacknowledged"
  | "acknowledged"
  | "over";

/** An incident's impact on one cluster. Nodes that are set aside are not counted. */
export type AffectedCluster = {
  readonly name: string;
  readonly nodes: number;
  /** How many of `nodes` are unhealthy or held back by flap damping. */
  readonly lost: number;
  /** How many of `nodes` are healthy, as `countNodes` defines it. Absent in older records. */
  readonly healthy?: number;
  /** The first few of the `lost` nodes. */
  readonly examples: readonly UnhealthyNode[];
  /** The cluster is replicated and has no healthy primary. */
  readonly lacksPrimary: boolean;
  /** Nodes that pass their checks, but fail for a proxy. Absent if there are none. */
  readonly proxyFailures?: readonly ProxyFailure[];
};

export type ProxyFailure = {
  readonly addr: string;
  readonly balancer: string;
  /** An agent's ID, an Envoy's node ID, or `local@COORDINATOR`. */
  readonly proxy: string;
  /** The proxy is known to send the node's traffic to other nodes. */
  readonly isSkipped: boolean;
};

export type UnhealthyNode = {
  readonly addr: string;
  readonly state: NodeState;
  readonly cause: string;
  /** The node passes its checks, and `cause` has the counts of its failed requests. */
  readonly isOutlier?: true;
};

/** `untilMs` is in Unix milliseconds. Null means until the incident is resolved. */
export type Acknowledgement = {
  readonly by: string;
  readonly atMs: number;
  readonly untilMs: number | null;
};

/** An incident as it is reported to actions. Times are Unix milliseconds. */
export type IncidentReport = {
  readonly id: string;
  readonly phase: IncidentPhase;
  readonly sinceMs: number;
  /** When the last node recovered, or null while the incident is ongoing. */
  readonly untilMs: number | null;
  /** The unhealthy clusters. In phase `over`, each cluster at its worst point. */
  readonly clusters: readonly [AffectedCluster, ...AffectedCluster[]];
  readonly acknowledged: Acknowledgement | null;
  /** The cluster in which the incident began, even if it has recovered or was removed. Absent in older records. */
  readonly began?: string;
  /** When its first message was created. Unlike the id, it differs between installations. Absent in older records. */
  readonly firstReportedMs?: number;
  /** In phase `over`, how many nodes are still unhealthy but set aside. Absent if there are none. */
  readonly aside?: number;
};
