/*
 * The types of `clusterduck/extension`: what a module exports to extend clusterduck.
 * This file is published as it is, so it imports nothing.
 *
 *     export const apiVersion = 1;
 *     export const action = { … }; // Action: a trigger action
 *     export const check = { … }; // Check: a health check
 *     export const proxyKind = { … }; // ProxyKind: renders a proxy's configuration
 */

/** The value of `export const apiVersion`. It rises with incompatible changes; a newer clusterduck still loads older modules. */
export type ApiVersion = 1;

export type JsonValue =
  | null
  | boolean
  | number
  | string
  | readonly JsonValue[]
  | { readonly [key: string]: JsonValue };

/** The module's `options` from the configuration. Default: {}. */
export type GivenOptions = { readonly [key: string]: JsonValue };

export interface WithOptions<Options> {
  /**
   * Validates the options and applies defaults. If it throws, the configuration is rejected with that message, or
   * the check is inconclusive if only agents have the module. If omitted, the options are passed on unchanged.
   */
  options?(given: GivenOptions): Options;
}

export type Context<Options> = {
  readonly options: Options;
  /** Aborts at the timeout. A module that ignores it is killed shortly afterwards. */
  readonly signal: AbortSignal;
};

export interface Action<Options = GivenOptions> extends WithOptions<Options> {
  /** Handles an event. An error or a rejection fails the run and is recorded as the cause. */
  run(event: TriggerEvent, context: Context<Options>): Promise<void> | void;
}

export type TriggerEvent = {
  /** The same for every attempt of a run. Use it as an idempotency key. */
  readonly run: string;
  readonly trigger: string;
  /** Starts at 1. */
  readonly attempt: number;
  readonly type: "active" | "nodes" | "state" | "primary" | "incident";
  readonly cluster: string;
  /** The event's log index. It only increases. */
  readonly index: number;
  readonly atMs: number;
  /** The nodes in rotation. */
  readonly activeAddrs: readonly string[];
  readonly allAddrs: readonly string[];
  /** With `state`: the node that changed. With `primary`: the new primary. */
  readonly node: {
    readonly cluster: string;
    readonly addr: string;
    readonly from: string;
    readonly to: string;
    readonly cause: string;
  } | null;
  /** With `incident`: the incident. */
  readonly incident?: Incident;
  /** With `primary`: how the primary changed. Absent in a run that an operator started. */
  readonly failover?: Failover;
};

/** A completed change of a Redis primary. */
export type Failover = {
  readonly id: string;
  readonly kind: "failover" | "switchover" | "resumed" | "adopted" | "initial";
  /** The previous primary, or null if it is unknown. */
  readonly from: string | null;
  readonly to: string;
  /** Unix milliseconds. */
  readonly atMs: number;
  /** How long writes were unavailable, or null if that is unknown. */
  readonly pauseMs: number | null;
  readonly reason: string;
};

/** Failures that happened at about the same time. Times are Unix milliseconds. */
export type Incident = {
  readonly id: string;
  /** `worse`: more or other nodes have failed. `unacknowledged`: `escalate_after` has passed. `over`: resolved. */
  readonly phase: "opened" | "worse" | "unacknowledged" | "acknowledged" | "over";
  readonly sinceMs: number;
  /** When the first message about the incident was created. Absent until all coordinators are upgraded. */
  readonly firstReportedMs?: number;
  /** When the last node recovered, or null while the incident is ongoing. */
  readonly untilMs: number | null;
  /** The affected clusters. With `over`: each one at its worst point. */
  readonly clusters: readonly {
    readonly name: string;
    readonly nodes: number;
    /** How many nodes are down, degraded or held back by flap damping. */
    readonly lost: number;
    /** How many are healthy. Absent until all coordinators are upgraded. */
    readonly healthy?: number;
    /** The first three of the `lost` nodes. */
    readonly examples: readonly { readonly addr: string; readonly state: string; readonly cause: string }[];
    /** The cluster has no healthy primary. */
    readonly lacksPrimary: boolean;
    /** Nodes that pass their checks, but fail for a proxy, which may skip them. Absent if there are none. */
    readonly proxyFailures?: readonly {
      readonly addr: string;
      readonly balancer: string;
      readonly proxy: string;
      readonly isSkipped: boolean;
    }[];
  }[];
  /** Null if not acknowledged. An `untilMs` of null means until the incident is resolved. */
  readonly acknowledged: {
    readonly by: string;
    readonly atMs: number;
    readonly untilMs: number | null;
  } | null;
};

export interface Check<Options = GivenOptions> extends WithOptions<Options> {
  /**
   * Checks a node once. Returning passes the check, even `false`; throwing fails it, with the message as the cause.
   * A TypeError or a similar programming error counts as a bug in the module and does not affect the node's state.
   * Checks run concurrently in one process, so they can reuse connections.
   */
  run(
    node: Node,
    context: Context<Options>,
  ): Promise<void | Degraded> | Promise<WithRole> | void | Degraded | WithRole;
}

/** The node responds, but should not get traffic. The value is the reason. */
export type Degraded = { readonly degraded: string };

/** The result for a check with `roles: true`; other checks ignore the role. `none` fails the check. */
export type WithRole = { readonly role: "primary" | "replica" | "none"; readonly degraded?: string };

export type Node = {
  readonly cluster: string;
  /** As written in the configuration. */
  readonly addr: string;
  /** The IP address to connect to. Empty for a Unix socket. */
  readonly host: string;
  readonly port: number;
  /** The path of the node's Unix socket, if it has one. */
  readonly path?: string;
  /** The host name that resolved to `host`, for example to verify a certificate. Without a name, equal to `host`. */
  readonly name: string;
};

export interface ProxyKind<Options = GivenOptions> extends WithOptions<Options> {
  /**
   * Returns the proxy's configuration: one text, or several files' texts by name. Equal input must give equal output,
   * because every difference causes a reload.
   */
  render(
    clusters: Clusters,
    context: Context<Options>,
  ): Promise<string | Readonly<Record<string, string>>> | string | Readonly<Record<string, string>>;
}

/** The load balancer's clusters, by name. */
export type Clusters = {
  readonly [name: string]: {
    readonly name: string;
    readonly type: "redis" | "http" | "tcp" | "grpc";
    /** Absent until all coordinators are upgraded. */
    readonly tags?: readonly string[];
    /** All nodes, sorted by address. */
    readonly nodes: readonly ProxiedNode[];
    /** The nodes in rotation. */
    readonly active: readonly ProxiedNode[];
  };
};

export type ProxiedNode = {
  readonly addr: string;
  readonly host: string;
  readonly port: number;
  /** The IP address that the health checks resolved `host` to. */
  readonly ip: string;
  /** The path of the node's Unix socket, if it has one. */
  readonly path?: string;
  readonly attributes: { readonly [name: string]: JsonValue };
  /** Whether the node is in rotation, draining or out of rotation. */
  readonly place: "in" | "draining" | "out";
  readonly active: boolean;
  /** Only the node that gets the writes is `primary`. Absent until all coordinators are upgraded. */
  readonly role?: "primary" | "replica" | null;
  /** The cluster's tags, the node's own, and its role. Absent until all coordinators are upgraded. */
  readonly tags?: readonly string[];
};
