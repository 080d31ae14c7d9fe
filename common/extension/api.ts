/*
 * What a module of yours exports to extend clusterduck, as `clusterduck/extension` has it: these types and nothing else.
 * This file is published as it is, so it imports nothing.
 *
 *     export const apiVersion = 1;
 *     export const action = { … }; // Action: what a trigger does
 *     export const check = { … }; // Check: how a node is
 *     export const proxyKind = { … }; // ProxyKind: the files of a proxy
 */

/** Of `export const apiVersion`. It grows when modules have to change, and a newer clusterduck still takes older ones. */
export type ApiVersion = 1;

export type JsonValue =
  | null
  | boolean
  | number
  | string
  | readonly JsonValue[]
  | { readonly [key: string]: JsonValue };

/** The `options` that stand beside the module's name in the configuration; {} where there are none. */
export type GivenOptions = { readonly [key: string]: JsonValue };

export interface WithOptions<Options> {
  /**
   * Judges the options and gives them their types and defaults. What it throws is shown to whoever applies the configuration.
   * Left out: all are taken as they are.
   */
  options?(given: GivenOptions): Options;
}

export type Context<Options> = {
  readonly options: Options;
  /** Aborts when the time limit has passed; what still goes on soon afterwards is ended. */
  readonly signal: AbortSignal;
};

export interface Action<Options = GivenOptions> extends WithOptions<Options> {
  /** Does something about an event. What it throws, or rejects with, is recorded as why the run failed. */
  run(event: TriggerEvent, context: Context<Options>): Promise<void> | void;
}

export type TriggerEvent = {
  /** The same for each attempt of one run: whoever must do a thing once can tell by it. */
  readonly run: string;
  readonly trigger: string;
  /** From 1. */
  readonly attempt: number;
  readonly type: "active" | "nodes" | "state" | "primary" | "incident";
  readonly cluster: string;
  /** The event's place in the log; it only grows. */
  readonly index: number;
  readonly atMs: number;
  /** Where traffic goes. */
  readonly activeAddrs: readonly string[];
  readonly allAddrs: readonly string[];
  /** With `state`: whose state changed; with `primary`: who leads now. */
  readonly node: {
    readonly cluster: string;
    readonly addr: string;
    readonly from: string;
    readonly to: string;
    readonly cause: string;
  } | null;
  /** With `incident`: what is broken, or was. */
  readonly incident?: Incident;
  /** With `primary`: how the primary changed. Absent in a run that an operator started. */
  readonly failover?: Failover;
};

/** A completed change of a Redis primary. */
export type Failover = {
  readonly id: string;
  readonly kind: "failover" | "switchover" | "resumed" | "adopted" | "initial";
  /** The previous primary. Null: none is known. */
  readonly from: string | null;
  readonly to: string;
  /** Unix milliseconds. */
  readonly atMs: number;
  /** How long writes were unavailable. Null: unknown. */
  readonly pauseMs: number | null;
  readonly reason: string;
};

/** What happened to clusters at about the same time. Times in Unix milliseconds. */
export type Incident = {
  readonly id: string;
  /** Why it is told now. `worse`: more is lost, or nobody is left; `unacknowledged`: nobody has said that they look after it. */
  readonly phase: "opened" | "worse" | "unacknowledged" | "acknowledged" | "over";
  readonly sinceMs: number;
  /** Since when all is well; null: something is not. */
  readonly untilMs: number | null;
  /** Those that are not well; when it is over, as each stood at its worst. */
  readonly clusters: readonly {
    readonly name: string;
    readonly nodes: number;
    /** Of these, how many are not well. */
    readonly lost: number;
    /** How many are healthy. Absent while older coordinators take part. */
    readonly healthy?: number;
    /** The first few that are not well. */
    readonly examples: readonly { readonly addr: string; readonly state: string; readonly cause: string }[];
    /** It has no primary that takes writes. */
    readonly lacksPrimary: boolean;
  }[];
  /** Who looks after it, and until when; null there: until it is over. */
  readonly acknowledged: {
    readonly by: string;
    readonly atMs: number;
    readonly untilMs: number | null;
  } | null;
};

export interface Check<Options = GivenOptions> extends WithOptions<Options> {
  /**
   * Looks at a node once. Whoever returns is content. An error that it throws says that the node is down, and its message
   * why; a TypeError or the like is taken for a mistake of the module, which says nothing about the node.
   * Several looks go on at the same time, in one process: connections may be kept for the next one.
   */
  run(node: Node, context: Context<Options>): Promise<void | Degraded> | void | Degraded;
}

/** It lives, but traffic should go around it; in words why. */
export type Degraded = { readonly degraded: string };

export type Node = {
  readonly cluster: string;
  /** As the configuration has it. */
  readonly addr: string;
  /** Where to connect: an IP address. Empty behind a unix socket. */
  readonly host: string;
  readonly port: number;
  /** The unix socket, where it is behind one. */
  readonly path?: string;
  /** The name that `host` was found by, for certificates and the like; where there is none, the same. */
  readonly name: string;
};

export interface ProxyKind<Options = GivenOptions> extends WithOptions<Options> {
  /**
   * Writes the proxy's configuration: one text, or those of several files by name. Equal clusters have to give equal texts,
   * as every other one is a reload.
   */
  render(
    clusters: Clusters,
    context: Context<Options>,
  ): Promise<string | Readonly<Record<string, string>>> | string | Readonly<Record<string, string>>;
}

/** Those that the balancer serves, by name. */
export type Clusters = {
  readonly [name: string]: {
    readonly name: string;
    readonly type: "redis" | "http" | "tcp" | "grpc";
    /** All, sorted by address. */
    readonly nodes: readonly ProxiedNode[];
    /** Those that traffic goes to. */
    readonly active: readonly ProxiedNode[];
  };
};

export type ProxiedNode = {
  readonly addr: string;
  readonly host: string;
  readonly port: number;
  /** Where the host's name led the checks; the host itself where it is an address. */
  readonly ip: string;
  /** The unix socket, where it is behind one. */
  readonly path?: string;
  readonly attributes: { readonly [name: string]: JsonValue };
  readonly place: "in" | "draining" | "out";
  readonly active: boolean;
};
