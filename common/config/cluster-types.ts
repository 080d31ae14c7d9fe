/** What each cluster type can do. Code tests a capability in this table, never the name of a type. */
import type { CheckConfig } from "./checks/index.js";
import type { ClusterConfig, ClusterType } from "./schema/cluster.js";

export type ClusterCapabilities = {
  /** The protocol that a load balancer uses for the nodes, unless its `protocol` key overrides it. */
  readonly protocol: "http" | "grpc" | "tcp";
  /** Nodes are always primaries or replicas. Other types get roles from a check: see `hasRoles()`. */
  readonly hasRoles: boolean;
  /** clusterduck can promote a replica, so `failover` and `failover_policy` apply. */
  readonly hasFailover: boolean;
  /** Nodes speak RESP, which Envoy's Redis proxy and the Sentinel port require. */
  readonly speaksResp: boolean;
};

export const CLUSTER_TYPES: Readonly<Record<ClusterType, ClusterCapabilities>> = {
  redis: { protocol: "tcp", hasRoles: true, hasFailover: true, speaksResp: true },
  http: { protocol: "http", hasRoles: false, hasFailover: false, speaksResp: false },
  tcp: { protocol: "tcp", hasRoles: false, hasFailover: false, speaksResp: false },
  grpc: { protocol: "grpc", hasRoles: false, hasFailover: false, speaksResp: false },
};

/** Whether clusterduck may change the cluster's primary. */
export function managesRoles(cluster: ClusterConfig | undefined): boolean {
  return (
    cluster !== undefined && CLUSTER_TYPES[cluster.type].hasFailover && !leavesRolesAlone(cluster.failover)
  );
}

/** Whether a `failover` setting leaves the roles to another tool. */
export function leavesRolesAlone(mode: string | undefined): boolean {
  return mode === "off" || mode === "observe";
}

/** Whether the rules of automatic failover are evaluated under a `failover` setting, for real or for predictions. */
export function plansFailover(mode: unknown): boolean {
  return mode === "auto" || mode === "observe";
}

export function isRoleCheck({ options }: Pick<CheckConfig, "options">): boolean {
  return options["roles"] !== undefined && options["roles"] !== false;
}

/** Whether a check with `roles` reports the nodes' roles. Another tool assigns them, and clusterduck only follows. */
export function hasRoleCheck(cluster: Pick<ClusterConfig, "checks"> | undefined): boolean {
  return cluster?.checks.some(isRoleCheck) === true;
}

/** Whether a check reads INFO, which shows if a Redis replica has the data. */
export function hasInfoCheck(cluster: Pick<ClusterConfig, "checks"> | undefined): boolean {
  return cluster?.checks.some(({ type }) => type === "info") === true;
}

/** Whether frontends and service discovery can select the cluster's nodes by role. */
export function hasRoles(cluster: Pick<ClusterConfig, "type" | "checks">): boolean {
  return CLUSTER_TYPES[cluster.type].hasRoles || hasRoleCheck(cluster);
}

/** Like `hasRoles()`, but also true for a Redis check in a cluster of another type. */
export function mayReportRoles(cluster: Pick<ClusterConfig, "type" | "checks">): boolean {
  return hasRoles(cluster) || cluster.checks.some(({ type }) => type === "basic" || type === "info");
}
