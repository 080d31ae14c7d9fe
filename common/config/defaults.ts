/**
 * Every default of the configuration, in one place. Durations in milliseconds; the docstring says when to
 * change a value.
 */
export const CONFIG_DEFAULTS = {
  check: {
    /** Time between two looks at one node. Longer for checks that cost the service something. */
    everyMs: 1_000,
    /** Longer for services that answer slowly when they are well. */
    timeoutMs: 1_000,
    /** Failures in a row that count as failed. Raise it for services that drop single requests. */
    fall: 3,
    /** Passes in a row that count as passed. Raise it when services come back unsteadily. */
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
    /** `any` with three coordinators trades false alarms for speed; `all` the other way round. */
    quorum: "majority",
    /** Off only where nodes flap by design. */
    isDampingEnabled: true,
    /** Share of a cluster that timeouts alone may take out: small enough that the rest carries the load. */
    removalBudget: 0.34,
    /** Above this share of bad nodes the observers are more likely wrong than the nodes. */
    panicThreshold: 0.5,
  },
  /** Every coordinator reckons with these: a log may hold incidents whose times were not configured. */
  incidents: {
    /** Longer where many small troubles pass by themselves. */
    waitMs: 10_000,
    /** Longer where services come back unsteadily. */
    settleMs: 30_000,
  },
  failover: {
    /** Raise it where hosts or networks pause for seconds and then recover. */
    downAfterMs: 1_000,
    /** Keep it above the run time of the slowest script or command. */
    busyTimeoutMs: 30_000,
    /** The most writes, measured in time, that an automatically promoted replica may lack. */
    maxLagMs: 5_000,
    /** Applies even if the primary took no writes while the replica was disconnected. */
    maxDisconnectMs: 10_000,
    /** Bytes of the replication stream. Raise it for caches, whose lost writes are not worth a backup. */
    maxDiscardBytes: 0,
    /** Per cluster and coordinator. A restart of all servers can need one backup for each replica. */
    backups: 3,
    /** Backups share the coordinator's disk with its log. */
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
    /** Many servers look for spam and viruses before they say that they have a mail: who leaves sooner sends it again. */
    mailTimeoutMs: 60_000,
    /** After 1, 2, 4, … seconds and then every minute: a network that is down is often what it is about. */
    retries: 20,
    pagerdutyUrl: "https://events.pagerduty.com/v2/enqueue",
    mailServer: "smtp://localhost:25",
  },
  webhook: {
    /** Receivers that do their work before they answer need longer. */
    timeoutMs: 15_000,
    /** Some five minutes: receivers know an event again, so that it may come twice. */
    retries: 10,
  },
  balancer: {
    algorithm: "roundrobin",
    isCheckedByProxy: false,
    mayBeEmpty: false,
    /** Weight grows from a tenth to the whole in this time, so that cold caches fill. */
    slowStartMs: 30_000,
    /** Quiet time before additions are written; removals never wait. */
    quietMs: 200,
    quietMaxMs: 2_000,
    /** Every reload leaves an old worker draining: this bounds how many there are. */
    reloadEveryMs: 1_000,
    reloadCommandTimeoutMs: 10_000,
    validateTimeoutMs: 30_000,
    healthTimeoutMs: 5_000,
    envoy: {
      /** Longer where nodes are far away: a node that does not answer is left for another one after it. */
      connectTimeoutMs: 1_000,
      /** Longer for commands that take longer. */
      opTimeoutMs: 5_000,
      dnsType: "STRICT_DNS",
    },
  },
  coordinator: {
    dataDir: "/var/lib/clusterduck/coordinator",
    grpc: { host: "127.0.0.1", port: 7400 },
    http: { host: "127.0.0.1", port: 8484 },
    /** The log is cut at this length; larger means longer restarts, smaller more snapshots. */
    snapshotEntries: 10_000,
    triggerStopTimeoutMs: 5_000,
  },
  raft: {
    address: { host: "127.0.0.1", port: 9910 },
    /** Path pattern of the certificates, from the seed: `%s` becomes `key`, `crt` or `ca`. */
    tls: "clusterduck.%s",
    /** A leader that is silent for an election timeout, up to twice that by chance, is followed by another. */
    heartbeatMs: 100,
    electionMs: 1_000,
  },
  etcd: { prefix: "/clusterduck" },
  agent: {
    coordinators: ["127.0.0.1:7400"],
    zone: "default",
    stateDir: "/var/lib/clusterduck/agent",
    /** Beside each other, and nobody else's but Consul's. */
    dns: { host: "127.0.0.1", port: 8600 },
    http: { host: "127.0.0.1", port: 8601 },
  },
} as const;

/** Listed in docs/reference/limits.md. `bench/config-limits.ts` measures what a refusal costs. */
export const CONFIG_LIMITS = {
  fileBytes: 16 * 1024 * 1024,
  /** Keys, values, punctuation, comments and line breaks. A node with two keys has 9 to 11. */
  tokens: 1_000_000,
  /** Of one list or mapping. */
  entries: 100_000,
  /** Characters of one key, value or comment. A template can have a million, plus indentation. */
  valueLength: 2 * 1024 * 1024,
  /** Values that aliases may add up to, so that a few lines cannot fill the memory. */
  aliasedValues: 500_000,
  /** Characters of all keys and values, with aliases and variables expanded. */
  expandedLength: 32 * 1024 * 1024,
  /** Nesting that no configuration needs. */
  depth: 100,
  /** Problems that are collected before validation stops. */
  problems: 250,
} as const;

/** Where both daemons look when no `-c` is given. */
export const DEFAULT_CONFIG_PATH = "/etc/clusterduck/clusterduck.yaml";
