/** Everything that the traffic judge may know about a run. Times count from the schedule's start, and a node is named like `h2:8080`. */
import type { Proxy } from "./schedule.js";

export type TrafficHistory = {
  readonly requests: readonly ClientRequest[];
  readonly ending: Ending;
};

export type ClientRequest = {
  readonly proxy: Proxy;
  readonly sentMs: number;
  readonly durationMs: number;
  /** The HTTP status, or why there was none. */
  readonly outcome: string;
  /** The host of the server that responded. */
  readonly server: string | null;
  /** The agent on the proxies' host was running when the request was sent. */
  readonly hasAgent: boolean;
};

/** The state after the faults. Null stands for a query that failed, and for a trigger that never ran. */
export type Ending = {
  /** The configured nodes, and what the lasting faults do to them. */
  readonly truth: Readonly<Record<string, "works" | "fails" | "fails requests">>;
  /** Hosts. */
  readonly dns: readonly string[] | null;
  /** The nodes that the trigger wrote last. */
  readonly triggered: readonly string[] | null;
  readonly status: {
    /** From `duckctl nodes list`. */
    readonly nodes: readonly { readonly addr: string; readonly state: string; readonly active: boolean }[];
    readonly healthy: number;
    readonly headline: string;
    readonly problems: readonly string[];
  } | null;
};

/** The events and the programs' log are for people: the judge does not get them. Each line starts with its second. */
export type TrafficRun = {
  readonly history: TrafficHistory;
  readonly events: readonly string[];
  readonly log: readonly string[];
};
