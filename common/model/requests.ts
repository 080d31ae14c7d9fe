/** What proxies count about clients' HTTP requests, and what the leader concludes from it. */

export type RequestCounts = {
  /** Attempts, including retries and those that have no outcome yet. */
  readonly sent: number;
  /** The attempts that could have gone to any server: no hash, cookie or stick table chose this one. */
  readonly balanced: number;
  /** Responses with a status below 500. */
  readonly succeeded: number;
  /** Responses with a 5xx status, and broken or timed-out ones. */
  readonly failed: number;
  /** Attempts that got no connection. */
  readonly unreached: number;
};

export const NO_REQUESTS: RequestCounts = { sent: 0, balanced: 0, succeeded: 0, failed: 0, unreached: 0 };

/** Cumulative counters of one server, under the proxy's own names. */
export type ServerCounters = RequestCounts & { readonly backend: string; readonly server: string };

/** A proxy with more busy servers reports none, because its heartbeat must fit into one message. */
export const COUNTED_SERVERS_MAX = 20_000;

/** The counters of one proxy. Servers without requests are omitted. */
export type RequestCounters = {
  /** Changes when the counters start again at zero. */
  readonly epoch: string;
  readonly servers: readonly ServerCounters[];
};

export type RequestTally = { readonly requests: number; readonly failed: number };

/** The counts of a node and its peers over the same time. */
export type RequestEvidence = RequestTally & { readonly peers: RequestTally; readonly windowMs: number };

/**
 * Why an outlier must not be ejected: it is a `primary`; clients are `pinned` to it, so one client can cause all its
 * errors; it works for an `otherProxy`; ejections were `futile`, because the errors moved to its peers; or it still
 * serves many requests, and the removal `budget` is used up.
 */
export type EjectionObstacle = "primary" | "pinned" | "otherProxy" | "futile" | "budget";

/** The finding that a node fails real requests. It is stored, so its fields must not be renamed. */
export type RequestFailures = RequestEvidence & {
  /**
   * `down`: the node fails its checks too, and has no `requests` if the proxies skip it. In the other phases it is an
   * outlier, which passes them: only `reported`, `ejected` from rotation, or back on `trial`.
   */
  readonly phase: "down" | "reported" | "ejected" | "trial";
  /** When the phase began. Unix milliseconds. */
  readonly sinceMs: number;
  /** The number of ejections in a row, which determines how long one lasts. */
  readonly ejections: number;
  readonly obstacle?: EjectionObstacle;
};
