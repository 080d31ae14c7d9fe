/**
 * The defaults that code reads without the schema, which is slow to load. Every other default is in the declaration of
 * its key. Durations are in milliseconds. The comments say when to change a value.
 */
export const CONFIG_DEFAULTS = {
  /** Servers that pools and `duck-agent run` supervise. */
  server: { startTimeoutMs: 90_000, drainMs: 10_000, stopTimeoutMs: 30_000 },
  /**
   * Must be equal in all versions that run together: the replicated state omits timings that a cluster does not set.
   */
  incidents: {
    /** Delay before the first notification. Raise it where many short failures resolve by themselves. */
    waitMs: 10_000,
    /** Healthy time before an incident is resolved. Raise it where services flap while they recover. */
    settleMs: 30_000,
  },
  failover: {
    /** How long a primary is silent before a failover, and how long its lease lasts. Keep it 2 s above any usual pause. */
    downAfterMs: 5_000,
    /** How long a primary that vanished with its agent is unreachable before it is presumed dead. An agent restarts sooner. */
    presumeDeadAfterMs: 10_000,
    /** How long a busy primary may not respond. Keep it above the run time of the slowest script or command. */
    busyTimeoutMs: 30_000,
    /** The most writes, measured in time, that an automatically promoted replica may lack. */
    maxLagMs: 5_000,
    /** The longest that a promoted replica may have been disconnected, even if the primary took no writes. */
    maxDisconnectMs: 10_000,
    /** Diverged writes that are discarded without a backup, in replication bytes. Raise it for caches. */
    maxDiscardBytes: 0,
    /** Backups of diverged data per cluster and host. A full restart can need one for each replica. */
    backups: 3,
    /** The largest dataset that is backed up. This is the setting's maximum, so in practice the free disk space decides. */
    maxBackupBytes: 2 ** 40,
  },
  balancer: {
    reloadCommandTimeoutMs: 10_000,
    /** Generous, because HAProxy 2.6 retries a port in use for 2 s, and loading 10,000 servers takes 2.5 s. */
    masterReloadTimeoutMs: 15_000,
    /** How long to wait for the new worker after a signal, and at least after a command. */
    newWorkerTimeoutMs: 5_000,
    validateTimeoutMs: 30_000,
    healthTimeoutMs: 5_000,
    /**
     * A request takes up to this much memory until its response starts. Envoy already allows that much for an HTTP/2
     * stream, but only 1 MiB for HTTP/1.
     */
    retryBufferBytes: 16 * 2 ** 20,
  },
  coordinator: {
    dataDir: "/var/lib/clusterduck/coordinator",
    grpc: { host: "127.0.0.1", port: 7400 },
    http: { host: "127.0.0.1", port: 8484 },
  },
  raft: {
    address: { host: "127.0.0.1", port: 9910 },
    /** Certificate path pattern of the original clusterduck: `%s` becomes `key`, `crt` or `ca`. */
    tls: "clusterduck.%s",
    /** Followers start an election when the leader is silent for a random time of 1 to 2 times `electionMs`. */
    heartbeatMs: 100,
    electionMs: 1_000,
  },
  agent: {
    coordinators: ["127.0.0.1:7400"],
    stateDir: "/var/lib/clusterduck/agent",
    /** Adjacent ports that no common software uses, except Consul (8600). */
    dns: { host: "127.0.0.1", port: 8600 },
    http: { host: "127.0.0.1", port: 8601 },
  },
} as const;

/** Listed in docs/reference/limits.md. `test/bench/config-limits.ts` measures the cost of rejecting a file. */
export const CONFIG_LIMITS = {
  fileBytes: 16 * 1024 * 1024,
  /** Keys, values, punctuation, comments and line breaks. A node with two keys has 9 to 11. */
  tokens: 1_000_000,
  /** Entries of one list or mapping. */
  entries: 100_000,
  /** Characters of one key, value or comment. A template can have a million, plus indentation. */
  valueLength: 2 * 1024 * 1024,
  /** Total number of values that aliases may expand to, so that a small file cannot exhaust memory. */
  aliasedValues: 500_000,
  /** Characters of all keys and values, with aliases and variables expanded. */
  expandedLength: 32 * 1024 * 1024,
  /** Nesting depth, far above what a real configuration needs. */
  depth: 100,
  /** Problems that are collected before validation stops. */
  problems: 250,
} as const;

/** Used by both daemons when `-c` is not given. */
export const DEFAULT_CONFIG_PATH = "/etc/clusterduck/clusterduck.yaml";

/** A load balancer's `algorithm` and `slow_start`. With these values, the user's own lines for the proxy take precedence. */
export const DEFAULT_ALGORITHM = "roundrobin";
export const DEFAULT_SLOW_START_MS = 30_000;

/** Whether a load balancer leaves `slow_start` unset. Stored configurations have the default's value in that case too. */
export function hasDefaultSlowStart(balancer: {
  readonly slowStartMs: number;
  readonly isSlowStartSet?: boolean;
}): boolean {
  return balancer.slowStartMs === DEFAULT_SLOW_START_MS && balancer.isSlowStartSet !== true;
}
