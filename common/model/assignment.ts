import type { CheckConfig } from "../config/checks/index.js";
import type { ClusterType } from "../config/schema/cluster.js";
import type { NodeRef } from "./node.js";

/** A node and the checks that an observer must run against it. */
export type ScheduledNode = {
  readonly node: NodeRef;
  /** Counts up when a node is removed and added again, so that it starts with fresh counters. */
  readonly epoch: number;
  readonly clusterType: ClusterType;
  readonly checks: readonly CheckConfig[];
  /** The node's zone, if known. Failures in several zones together suggest a problem of the observer itself. */
  readonly zone?: string;
  /** The fencing policy. Set if this Redis may accept writes only while its local agent holds a lease. */
  readonly guard?: FencingPolicy;
  /** Replaces `guard` with `failover: observe`. It is a separate field, so that an older agent does not fence. */
  readonly observedGuard?: FencingPolicy;
};

/**
 * The pseudo-check of a cluster without checks. It is never scheduled: the agent reports whether the supervised server
 * is running and has accepted a connection, or has exited.
 */
export const PROCESS_CHECK: CheckConfig = {
  id: "process",
  type: "tcp",
  options: {},
  everyMs: 1_000,
  timeoutMs: 1_000,
  fall: 1,
  rise: 1,
};

export type FencingPolicy = {
  /** The cluster's other nodes. While there are some and all replicate from this one, it needs no lease. */
  readonly others: readonly string[];
  /** The same nodes by their configured addresses. Absent if they equal `others`, and from older coordinators. */
  readonly peers?: readonly string[];
  /** With `connect_by: ip`, the IP address and port of each node of the cluster, by its configured address. */
  readonly routes?: Readonly<Record<string, string>>;
  /** For the primary: the lease with which an agent starts if it has never seen the server. Not stored. */
  readonly firstLeaseMs?: number;
};

/** An observer's estimate of its own overload, after Lifeguard (Dadgar et al., 2018). */
export type ObserverOverload = {
  /** From 0 (not overloaded) to `ABSTAIN_LEVEL`. Timeouts are multiplied by 1 + level. */
  readonly level: number;
  readonly cause: string;
  readonly loopDelayP99Ms: number;
  /** The kernel's CPU pressure ("some avg10") in percent, or -1 if it is unavailable. */
  readonly cpuPressure: number;
};

/** The overload level at which an observer's timeouts are ignored. Responses that it receives always count. */
export const ABSTAIN_LEVEL = 4;

/** The minimum validity of an observation, so that frequent checks tolerate a short gap. */
const FRESH_MIN_MS = 5_000;

/** How long an observation stays valid: three intervals and timeouts, extended for an overloaded observer. */
export function freshnessMs(check: CheckConfig, overloadLevel: number): number {
  return Math.max(3 * (check.everyMs + check.timeoutMs), FRESH_MIN_MS) * timeoutFactor(overloadLevel);
}

export function timeoutFactor(overloadLevel: number): number {
  return 1 + overloadLevel;
}
