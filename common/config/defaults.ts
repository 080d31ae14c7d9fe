/** All configuration defaults. Durations are in milliseconds. The comments say when to change a value. */
export const CONFIG_DEFAULTS = {
  check: {
    /** Interval between two checks of a node. Raise it for checks that are expensive for the service. */
    everyMs: 1_000,
    /** Timeout of one check. Raise it for services that respond slowly even when healthy. */
    timeoutMs: 1_000,
    /** Consecutive failures before a check is failing. Raise it for services that drop occasional requests. */
    fall: 3,
    /** Consecutive passes before a check is passing. Raise it for services that flap while they recover. */
    rise: 2,
  },
  /** Servers that pools and `duck-agent run` supervise. */
  server: { startTimeoutMs: 90_000, drainMs: 10_000, stopTimeoutMs: 30_000 },
  cluster: {
    minActiveNodes: 0,
    minSpareNodes: 0,
    maxPerAgent: 3,
    passWithoutChecks: false,
  },
  policy: {
    /** Votes needed to mark a node down. `any` is faster but has more false alarms; `all` is the opposite. */
    quorum: "majority",
    /** Disable flap damping only for nodes that flap by design. */
    isDampingEnabled: true,
    /** Share of a cluster that timeouts alone may remove from rotation. The rest must be able to carry the load. */
    removalBudget: 0.34,
    /** If more than this share of nodes is down, the observers are more likely at fault than the nodes. */
    panicThreshold: 0.5,
  },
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
    /** How long a primary that vanished together with its agent is unreachable before it is presumed dead. */
    presumeDeadAfterMs: 30_000,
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
    /** The largest dataset that is backed up. Backups may share a disk with Redis. */
    maxBackupBytes: 2 ** 30,
  },
  trigger: { throttleMs: 0 },
  action: {
    /** A command that runs longer is killed. */
    timeoutMs: 30_000,
    retries: 0,
    inheritEnv: false,
  },
  notify: {
    timeoutMs: 10_000,
    /** Many servers scan a mail before they acknowledge it. Timing out earlier would send a duplicate. */
    mailTimeoutMs: 60_000,
    /** Backoff is 1, 2, 4, … seconds, then every minute. The incident itself is often a network outage. */
    retries: 20,
    pagerdutyUrl: "https://events.pagerduty.com/v2/enqueue",
    mailServer: "smtp://localhost:25",
  },
  webhook: {
    /** Raise it for receivers that do their work before they respond. */
    timeoutMs: 15_000,
    /** About five minutes in total. Retries are safe because receivers can deduplicate events. */
    retries: 10,
  },
  balancer: {
    algorithm: "roundrobin",
    isCheckedByProxy: false,
    mayBeEmpty: false,
    /** A node's weight ramps from 10% to 100% over this time, so that its caches can warm up. */
    slowStartMs: 30_000,
    /** Debounce time before added nodes are written. Removals are never delayed. */
    quietMs: 200,
    quietMaxMs: 2_000,
    /** Minimum time between reloads. Each reload leaves an old worker draining, so this limits their number. */
    reloadEveryMs: 1_000,
    reloadCommandTimeoutMs: 10_000,
    validateTimeoutMs: 30_000,
    healthTimeoutMs: 5_000,
    envoy: {
      /** Envoy tries another node after this time. Raise it for nodes with high latency. */
      connectTimeoutMs: 1_000,
      /** Timeout of one Redis command. Raise it for slow commands. */
      opTimeoutMs: 5_000,
      dnsType: "STRICT_DNS",
    },
  },
  coordinator: {
    dataDir: "/var/lib/clusterduck/coordinator",
    grpc: { host: "127.0.0.1", port: 7400 },
    http: { host: "127.0.0.1", port: 8484 },
    /** The log is compacted at this length. Larger values slow down restarts; smaller ones cause more snapshots. */
    snapshotEntries: 10_000,
    triggerStopTimeoutMs: 5_000,
  },
  raft: {
    address: { host: "127.0.0.1", port: 9910 },
    /** Certificate path pattern of the original clusterduck: `%s` becomes `key`, `crt` or `ca`. */
    tls: "clusterduck.%s",
    /** Followers start an election when the leader is silent for a random time of 1 to 2 times `electionMs`. */
    heartbeatMs: 100,
    electionMs: 1_000,
  },
  etcd: { prefix: "/clusterduck" },
  agent: {
    coordinators: ["127.0.0.1:7400"],
    zone: "default",
    stateDir: "/var/lib/clusterduck/agent",
    datacenter: "dc1",
    /** Adjacent ports that no common software uses, except Consul (8600). */
    dns: { host: "127.0.0.1", port: 8600 },
    http: { host: "127.0.0.1", port: 8601 },
  },
} as const;

/** Listed in docs/reference/limits.md. `bench/config-limits.ts` measures the cost of rejecting a file. */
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
