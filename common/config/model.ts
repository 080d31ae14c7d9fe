import type { NodeAttributes } from "../model/node.js";
import type { TlsOption } from "./checks/common-options.js";

/*
 * The validated configuration: defaults are filled in, durations are in milliseconds and addresses canonical.
 * `ReplicatedConfig` is stored in the replicated state, so its fields must never be renamed.
 */

/** The part that the coordinators replicate. The rest of the file applies to one process on one host. */
export type ReplicatedConfig = {
  readonly clusters: Readonly<Record<string, ClusterConfig>>;
  readonly balancers: Readonly<Record<string, BalancerConfig>>;
  /**
   * Receivers that clusters share. Absent if there are none. Only plans and version checks read this: loading has
   * already added each receiver to its clusters as an incident trigger with the receiver's name.
   */
  readonly notifications?: Readonly<Record<string, SharedReceiver>>;
};

export type SharedReceiver = NotifyAction & { readonly escalateAfterMs?: number };

export type ClusterType = "redis" | "http" | "tcp" | "grpc";

export type ClusterConfig = {
  readonly name: string;
  readonly type: ClusterType;
  readonly nodes: readonly NodeConfig[];
  /** Ids of the agents that may register nodes; `*` is a wildcard. If absent, see `declaration-rules.ts`. */
  readonly agents?: readonly string[];
  readonly checks: readonly CheckConfig[];
  readonly triggers: readonly TriggerConfig[];
  /** Sorted names of the shared receivers that the cluster notifies. If absent, it notifies all. */
  readonly notifications?: readonly string[];
  /** If the cluster has no checks, its nodes count as healthy. */
  readonly passWithoutChecks: boolean;
  /** Service discovery reports them for each of its nodes. Absent if there are none. */
  readonly tags?: readonly string[];
  readonly minActiveNodes: number;
  readonly minSpareNodes: number;
  /** Lets agents start servers when the cluster has too few nodes. */
  readonly pool?: {
    /** The name of an entry in `agent.commands`. */
    readonly start: string;
    readonly maxPerAgent: number;
    /** Time for a new server to accept connections. If absent, the default applies. */
    readonly startTimeoutMs?: number;
  };
  /** Nodes that stay down this long are removed. Null to keep them. */
  readonly purgeUnavailableMs: number | null;
  /** Redis: `auto` replaces a failed primary; `off` and `observe` leave roles to another tool. Absent means manual. */
  readonly failover?: "auto" | "observe" | "off";
  readonly failoverPolicy?: FailoverPolicy;
  /** False turns off the failsafe: a primary without coordinators stays writable while its replicas follow it. */
  readonly failsafe?: false;
  readonly policy: PolicyConfig;
  readonly incidents?: IncidentTimes;
};

/** `CONFIG_DEFAULTS.failover` explains each setting. */
export type FailoverPolicy = {
  readonly downAfterMs: number;
  readonly busyTimeoutMs: number;
  /** Absent for the default. */
  readonly presumeDeadAfterMs?: number | "off";
  readonly maxLagMs: number;
  readonly maxDisconnectMs: number;
  readonly maxDiscardBytes: number;
  readonly backups: number;
  readonly maxBackupBytes: number;
  /** Reach servers at the IP addresses that their agents report. Absent for their configured names. */
  readonly connectBy?: "ip";
  /** How many servers must respond before the first primary is chosen. */
  readonly bootstrapExpect?: number;
  /** How long a replica that has restarted waits for the last primary. */
  readonly waitForPrimaryMs?: number;
};

export type IncidentTimes = {
  /** The first notification is sent after a problem has lasted this long. It covers all failures so far. */
  readonly waitMs: number;
  /** The incident is resolved after all nodes have been healthy for this long. */
  readonly settleMs: number;
};

/** How votes become decisions, and the safeguards against wrong decisions. */
export type PolicyConfig = {
  /** How many of the configured coordinators must vote down to mark a node down. */
  readonly quorum: "majority" | "any" | "all" | number;
  readonly isDampingEnabled: boolean;
  /** Share of a cluster (0 to 1) that timeouts alone may remove from rotation. One node is always allowed. */
  readonly removalBudget: number;
  /** Panic mode starts when more than this share of nodes (0 to 1) is down. */
  readonly panicThreshold: number;
};

export type NodeConfig = {
  readonly addr: string;
  readonly attributes: NodeAttributes;
  /** Absent if there are none. */
  readonly tags?: readonly string[];
  readonly isDisabled: boolean;
  readonly isSpare: boolean;
};

export type FrontendConfig = {
  readonly bind: readonly string[];
  readonly options: readonly string[];
  /** The cluster to route to. If absent, the one with the frontend's name. With `routes`: the default cluster. */
  readonly cluster?: string;
  /** Routes only to nodes with this role. If absent, to all nodes. */
  readonly role?: "primary" | "replica";
  /** As the user wrote them. `route-table.ts` defines their meaning. */
  readonly routes?: readonly RouteConfig[];
  /** Only with `routes`. PEM files on the proxy's host, chosen by SNI. The first is the default. */
  readonly certificates?: readonly { readonly file: string; readonly hosts?: readonly string[] }[];
};

export type RouteConfig = {
  readonly host?: string;
  readonly path?: string;
  readonly cluster: string;
  /** The node gets the request without `path`. */
  readonly stripPrefix?: true;
};

export type JsonValue =
  | null
  | boolean
  | number
  | string
  | readonly JsonValue[]
  | { readonly [key: string]: JsonValue };
export type JsonObject = { readonly [key: string]: JsonValue };

export type CheckType = "basic" | "info" | "http" | "websocket" | "tcp" | "grpc" | "exec" | "module";

export type CheckConfig = {
  /** Unique in the cluster: the configured `name`, or else the type, numbered if it repeats. */
  readonly id: string;
  readonly type: CheckType;
  /** Type-specific options, already validated by that type's schema (`checks/index.ts`). */
  readonly options: JsonObject;
  readonly everyMs: number;
  /** Interval while the check is failing. Present only if shorter than `everyMs`. */
  readonly failingEveryMs?: number;
  readonly timeoutMs: number;
  /** Consecutive failures before the check counts as failed. */
  readonly fall: number;
  /** Consecutive passes before the check counts as passed. */
  readonly rise: number;
};

export type TriggerConfig = {
  /** Unique in the cluster: the configured `name`, or else the events joined by `+`, numbered if it repeats. */
  readonly id: string;
  readonly on: readonly TriggerEventType[];
  /** Minimum interval between runs, or 0 for none. Events in between are combined into the next run. */
  readonly throttleMs: number;
  readonly env: Readonly<Record<string, string>>;
  readonly actions: readonly ActionConfig[];
  /** With `on: incident`, run only if the incident is still unacknowledged after this time. */
  readonly escalateAfterMs?: number;
  /** Where the trigger runs. If absent, once, on the leader. */
  readonly runOn?: RunOn;
};

export type RunOn =
  | { readonly kind: "coordinators" }
  /** Runs `commands` on every agent that has these labels. The trigger's `actions` are then empty. */
  | {
      readonly kind: "agents";
      readonly labels: Readonly<Record<string, string>>;
      readonly commands: readonly AgentCommand[];
    };

/** A trigger's reference to a command. Only the agent's own configuration defines what it executes. */
export type AgentCommand = {
  /** The key in `agent.commands`. */
  readonly name: string;
  readonly retries: number;
};

/** In YAML, `changed` is an alias of `nodes`. */
export type TriggerEventType = "nodes" | "active" | "state" | "primary" | "incident";

/** One step of a trigger. Each type is implemented in `triggers/actions/`. */
export type ActionConfig = ShellAction | ModuleAction | WebhookAction | NotifyAction;

/** Settings of the actions that run as a child process. */
type ActionProcess = {
  readonly cwd: string | null;
  readonly env: Readonly<Record<string, string>>;
  /** Pass the coordinator's environment to the process. */
  readonly inheritEnv: boolean;
  readonly timeoutMs: number;
  /** User name or UID to run as. Null for the coordinator's user. */
  readonly user: string | null;
  readonly retries: number;
};

/** Sends a notification. Secret files are read for each message, so rotating them needs no restart. */
export type NotifyAction = {
  readonly type: "notify";
  /** Timeout of one attempt. */
  readonly timeoutMs: number;
  readonly retries: number;
  /** Whether lost agents are reported. Default: true. */
  readonly lost_agents?: boolean | undefined;
} & Receiver;

/** Receiver settings keep their YAML key names, as check options do. */
type Receiver =
  | ({ readonly via: "slack" | "teams" } & SecretUrl)
  | ({ readonly via: "url" } & SecretUrl & RequestOptions)
  | ({
      readonly via: "alertmanager";
      readonly labels: Readonly<Record<string, string>>;
    } & SecretUrl &
      RequestOptions)
  | {
      readonly via: "pagerduty";
      readonly url: string;
      readonly routing_key?: string | undefined;
      readonly routing_key_file?: string | undefined;
    }
  | ({ readonly via: "mail" } & MailSettings);

export type MailSettings = {
  /** `smtp://` or `smtps://`, host and port. */
  readonly server: string;
  /** TLS for SMTP. If absent, STARTTLS is used when the server offers it. */
  readonly tls?: TlsOption | undefined;
  readonly helo?: string | undefined;
  readonly username?: string | undefined;
  readonly password?: string | undefined;
  readonly password_file?: string | undefined;
  readonly allow_insecure_auth?: boolean | undefined;
  readonly from: string;
  readonly to: readonly string[];
};
type SecretUrl = { readonly url?: string | undefined; readonly url_file?: string | undefined };
type RequestOptions = {
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly headers_file?: string | undefined;
  readonly tls?: TlsOption | undefined;
};

export type AlertmanagerAction = Extract<NotifyAction, { readonly via: "alertmanager" }>;

export type WebhookAction = {
  readonly type: "webhook";
  readonly url: string;
  /** Signing secrets, newest first; each adds a signature. Empty if unsigned or if `secretFile` has them. */
  readonly secrets: readonly string[];
  /** Absolute path of a file with the signing secrets. It must exist on every coordinator. */
  readonly secretFile: string | null;
  /** Sent in addition to the standard headers. */
  readonly headers: Readonly<Record<string, string>>;
  readonly tls?: TlsOption;
  readonly timeoutMs: number;
  readonly retries: number;
};

export type ShellAction = ActionProcess & {
  readonly type: "shell";
  readonly commands: readonly string[];
  /** For an agent's command, the YAML key that sets `timeoutMs`, used in messages. Never stored. */
  readonly timeoutSetting?: string;
};

/** Runs a JavaScript module, which must exist on every coordinator. */
export type ModuleAction = ActionProcess & ModuleConfig & { readonly type: "module" };

/** A user-provided JavaScript module. */
export type ModuleConfig = {
  /** A file, or the folder of an npm package. */
  readonly path: string;
  /** Passed unchanged to the module, which validates them. */
  readonly options: JsonObject;
};

/** `template` covers any other program that reads a file. `proxy-rules.ts` lists what each type supports. */
export type ProxyType = "haproxy" | "nginx" | "envoy" | "template";

export type BalancerConfig = {
  readonly type: ProxyType;
  readonly name: string;
  /** The clusters that it routes to, in order. */
  readonly clusters: readonly string[];
  /**
   * What clusterduck manages. `file`: the whole file. `include`: a file with only the backends, which the proxy loads
   * next to the user's file. `marker`: only the lines between `#<servers>` and `#</servers>`.
   */
  readonly mode: "file" | "include" | "marker";
  /**
   * `local`: a coordinator on the proxy's host writes the file. `agents`: every agent that declares the proxy does.
   * `ads`: there is no file; Envoy subscribes to a coordinator's aggregated discovery service (xDS).
   */
  readonly deliver: "local" | "agents" | "ads";
  /** With `deliver: agents`, only agents that have these labels write the file. */
  readonly agents?: Readonly<Record<string, string>>;
  /** The local proxy for `deliver: local`, otherwise null. Agents use their own `proxies` section. */
  readonly target: ProxyTargetConfig | null;
  /** Only with `mode: file`. The key is the cluster's name, unless the frontend sets `cluster` or `routes`. */
  readonly frontends: Readonly<Record<string, FrontendConfig>>;
  /** In HAProxy's `balance` syntax, for every proxy type. */
  readonly algorithm: string;
  /** How the proxy treats connections. Null to derive it from the cluster type. */
  readonly protocol: "http" | "tcp" | null;
  /**
   * Extra directives in the proxy's own syntax: process-wide, for HAProxy's `defaults` section or nginx's `http` block,
   * and for every backend. Used in file and include mode.
   */
  readonly globalOptions: readonly string[];
  readonly defaultsOptions: readonly string[];
  readonly backendOptions: readonly string[];
  /** The proxy also runs its own health checks. */
  readonly isCheckedByProxy: boolean;
  /** With type `template`, the Liquid template, or several templates by file name. Otherwise empty. */
  readonly template: string | Readonly<Record<string, string>>;
  /** Render the file even if none of its clusters has a node. */
  readonly mayBeEmpty: boolean;
  /** Time over which a recovered node's weight ramps up. 0 gives it full weight immediately. */
  readonly slowStartMs: number;
  /** If set, HAProxy runs agent checks against this port on each node's host. */
  readonly agentCheckPort?: number;
  /** If set, one proxy gets changed settings first, and the others once it has been healthy for this long. */
  readonly canaryMs?: number;
  /** Present if and only if `type` is `envoy`. */
  readonly envoy?: EnvoyConfig;
};

/** Envoy-only settings. The uppercase values are Envoy's own enum names. */
export type EnvoyConfig = {
  /** Address of the admin interface. Null if it is disabled. */
  readonly admin: ListenConfig | null;
  readonly connectTimeoutMs: number;
  /** Timeout of one Redis command in Envoy's Redis proxy. */
  readonly opTimeoutMs: number;
  /** How Envoy resolves the host names of nodes. */
  readonly dnsType: "STRICT_DNS" | "LOGICAL_DNS";
  /** Hash policy for sharding a Redis cluster's keys across its nodes. Null if keys are not sharded. */
  readonly lbPolicy: "MAGLEV" | "RING_HASH" | null;
};

/** A proxy on this host: the file that clusterduck manages, and how to validate and reload it. */
export type ProxyTargetConfig = {
  readonly path: string;
  /** Paths, by name, of several files that are replaced together. `path` then repeats the first entry. */
  readonly files?: Readonly<Record<string, string>>;
  /** The proxy executable, used for validation. */
  readonly program: string;
  /** With type `template`, a command that validates $FILE, or the directory $FILES. Empty if there is none. */
  readonly check: string;
  /** With type `template`, a module that renders the files from the JSON that the template produces. */
  readonly module?: ModuleConfig;
  /** A command that exits with 0 while the proxy works. Empty if there is none. */
  readonly health: string;
  /** Timeout of the `health` command. If absent, the default applies. */
  readonly healthTimeoutMs?: number;
  /** Timeout of validation by `program` or `check`. If absent, the default applies. */
  readonly validateTimeoutMs?: number;
  /** Other files that the proxy is started with, needed for validation in include mode. */
  readonly extraFiles: readonly string[];
  readonly reload: ReloadConfig;
  /** Debounce time before a write, extended up to `quietMaxMs`. Removals are not delayed. */
  readonly quietMs: number;
  readonly quietMaxMs: number;
  /** Minimum interval between reloads. */
  readonly reloadEveryMs: number;
  /** Socket for querying the running proxy. If null, only the reload method or the file shows what it runs. */
  readonly statsSocket: string | null;
};

/** A proxy whose configuration an agent may write. */
export type AgentProxyConfig = ProxyTargetConfig & { readonly type: ProxyType };

export type ReloadConfig =
  /** Master-worker mode with a master CLI socket (`haproxy -W -S /path`). */
  | { readonly kind: "master"; readonly socket: string; readonly timeoutMs?: number }
  /** Sends the proxy's reload signal to the master process in the PID file. */
  | { readonly kind: "pidFile"; readonly path: string; readonly timeoutMs?: number }
  /** Runs a user-defined command. Exit code 0 means success. */
  | { readonly kind: "command"; readonly command: string; readonly timeoutMs: number }
  /** Write the file only. */
  | { readonly kind: "none" };

/** The complete contents of one configuration file. */
export type FileConfig = {
  readonly replicated: ReplicatedConfig;
  readonly coordinator: CoordinatorConfig;
  readonly agent: AgentConfig;
  /** The values of secret variables that `replicated` contains. Absent if there are none. */
  readonly secretValues?: readonly string[];
  readonly warnings?: readonly ConfigWarning[];
};

/** A valid setting that is probably a mistake. The fields have the same meaning as in `ConfigProblem`. */
export type ConfigWarning = {
  readonly line: number;
  readonly column: number;
  readonly path: string;
  readonly message: string;
};

export type ListenConfig = {
  readonly host: string;
  readonly port: number;
  /** Unix group that, besides the owner, may open the local control socket for this port. */
  readonly controlGroup?: string;
};

/** mTLS files as absolute paths. `ca` and `cert` may also be inline PEM text. */
export type TlsConfig = { readonly ca: string; readonly cert: string; readonly key: string };

/**
 * `isAutomatic`: only `ca` is configured. An agent's `cert` and `key` are then a file in its state directory. A
 * coordinator's are empty, because it keeps its certificate in memory.
 */
export type DaemonTlsConfig = TlsConfig & { readonly isAutomatic?: true };

/** A secret, inline or as the absolute path of a file that contains it. */
export type SecretConfig = { readonly text: string } | { readonly file: string };

/** Null connection settings come from the pod's service account. */
export type KubernetesConfig = {
  readonly namespace: string | null;
  readonly server: string | null;
  readonly caFile: string | null;
  readonly tokenFile: string | null;
  /** The coordinators' StatefulSet. */
  readonly statefulSet: string | null;
  readonly clusters: readonly {
    readonly cluster: string;
    readonly statefulSet: string;
    readonly primaryService: string | null;
    readonly replicaService: string | null;
  }[];
};

/** The Redis Sentinel endpoint of a coordinator or agent. */
export type SentinelConfig = {
  readonly listen: ListenConfig;
  /** The user name that clients authenticate with. Null for Redis's `default` user. */
  readonly username: string | null;
  /** Absolute path; one password per line. If null, clients get read-only access without authentication. */
  readonly passwordFile: string | null;
  /** Absolute paths. Null for plaintext. */
  readonly tls: Pick<TlsConfig, "cert" | "key"> | null;
};

export type CoordinatorConfig = {
  /** Defaults to the host name. */
  readonly id: string;
  readonly dataDir: string;
  readonly grpc: ListenConfig;
  /** Listen address of the HTTP API and web UI. Null if they are disabled. */
  readonly http: ListenConfig | null;
  /** Null if the Sentinel endpoint is disabled. */
  readonly sentinel: SentinelConfig | null;
  readonly kubernetes?: KubernetesConfig;
  /** Absolute paths of a certificate that browsers trust, used for HTTP. If null, `tls` is used. */
  readonly httpTls: Pick<TlsConfig, "cert" | "key"> | null;
  /** Path of the CA's private key, which joining coordinators receive. If null, they need a certificate. */
  readonly caKey: string | null;
  /** Absolute paths of token files. Absent if they are not set. */
  readonly agentTokenFile?: string;
  readonly adminTokenFile?: string;
  readonly metricsTokenFile?: string;
  /** The `host:port` that agents connect to. Null for the listen address. */
  readonly advertise: string | null;
  /** Certificates for mTLS. If null, the coordinator may listen only on loopback. */
  readonly tls: DaemonTlsConfig | null;
  /** More names for a certificate that the coordinator issues itself. */
  readonly tlsHosts: readonly string[];
  readonly raft: RaftTransportConfig;
  readonly logDir: string | null;
  readonly pidFile: string | null;
  /** Whether a changed file is reloaded without a signal. If absent, only a file in a Kubernetes volume is. */
  readonly autoReload?: boolean;
  /** Log entries kept before a snapshot replaces them. */
  readonly snapshotEntries: number;
  /** How long running trigger commands may continue when the coordinator stops. */
  readonly triggerStopTimeoutMs: number;
  /** Interval of the agents' heartbeats. Null to derive it from the number of agents. */
  readonly agentHeartbeatMs: number | null;
  /** Worker processes for the agents' TLS connections. Null to derive it from the number of agents. */
  readonly streamWorkers: number | null;
  /** The external store of the state. Null for the built-in Raft log in `dataDir`. */
  readonly store: EtcdConfig | null;
};

/** An etcd cluster that stores the coordinators' state. */
export type EtcdConfig = {
  /** Client endpoints as `host:port`. */
  readonly endpoints: readonly string[];
  /** Paths or PEM text; null for plaintext. `ca` overrides the system CAs; `own` is the client certificate. */
  readonly tls: { readonly ca: string | null; readonly own: Pick<TlsConfig, "cert" | "key"> | null } | null;
  /** Null if etcd requires no authentication. */
  readonly user: { readonly name: string; readonly passwordFile: string } | null;
  readonly prefix: string;
  /** Whether clusterduck compacts etcd's history. Defaults to true. */
  readonly compacts?: boolean;
};

/** How the coordinators connect to each other: the `transports` entry of type `raft`. */
export type RaftTransportConfig = {
  /** False for a standalone coordinator, whose file has neither a Raft transport nor an etcd store. */
  readonly isEnabled: boolean;
  /** The `host:port` that other coordinators connect to. Null for the listen address. */
  readonly advertise: string | null;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly address: ListenConfig;
  readonly bootstrap: readonly string[];
  /** A secret shared by all coordinators. If null, only certificates and join tokens are required. */
  readonly passphrase: SecretConfig | null;
  /** A coordinator that is unreachable for this long is removed once a replacement has joined. Null for never. */
  readonly replaceDeadAfterMs: number | null;
};

export type AgentConfig = {
  /** Defaults to the host name. */
  readonly id: string;
  /** gRPC addresses of all coordinators. */
  readonly coordinators: readonly string[];
  /** Certificates for mTLS. Null if the coordinators are on this host and use no TLS. */
  readonly tls: DaemonTlsConfig | null;
  /** Absolute path of the shared token with which the agent joins. Present exactly if `tls` is automatic. */
  readonly joinTokenFile?: string;
  readonly zone: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Local nodes that this agent registers in their clusters. */
  readonly nodes: readonly (NodeConfig & {
    readonly cluster: string;
    readonly secretValues?: readonly string[];
  })[];
  /** Where this agent finds more nodes to register. */
  readonly sources: readonly SourceConfig[];
  /** Local proxies that this agent configures, by load balancer name. */
  readonly proxies: Readonly<Record<string, AgentProxyConfig>>;
  /** Commands that `exec` checks may run on this host, by the name in the check's `command`. */
  readonly execChecks: Readonly<Record<string, ExecCommandConfig>>;
  /** Commands that triggers and pools may run on this host, by name. */
  readonly commands: Readonly<Record<string, AgentCommandConfig>>;
  /** Paths of the modules that `module` checks may load on this host, by the name in the check's `module`. */
  readonly extensions: Readonly<Record<string, string>>;
  /** Listen addresses for DNS and HTTP service discovery. Null if disabled. */
  readonly dns: ListenConfig | null;
  readonly http: ListenConfig | null;
  /** The datacenter that Consul clients see, and that DNS names may contain. */
  readonly datacenter: string;
  /** Whether DNS also answers under the domain `consul`. */
  readonly dnsConsulDomain: boolean;
  /** DNS servers to which queries outside `.duck` are forwarded. If empty, such queries are refused. */
  readonly recursors: readonly ListenConfig[];
  /** Networks in CIDR notation whose DNS clients are treated like those on loopback. */
  readonly dnsTrustedClients: readonly string[];
  /** Null if the Consul-compatible discovery API is disabled. */
  readonly consulApi: ConsulApiConfig | null;
  /** Listen address for HAProxy's agent checks of local nodes. Null if disabled. */
  readonly agentCheck: ListenConfig | null;
  /** Listen address for /livez and /readyz. Null if disabled. */
  readonly probes: ListenConfig | null;
  readonly preStopSocket: string | null;
  /** Null if the Sentinel endpoint is disabled. */
  readonly sentinel: SentinelConfig | null;
  readonly stateDir: string;
  readonly logDir: string | null;
  readonly pidFile: string | null;
  /** Whether a changed file is reloaded without a signal. If absent, only a file in a Kubernetes volume is. */
  readonly autoReload?: boolean;
};

/** At most one of `token` and `tokenFile` is set. With neither, the listener is on loopback. */
export type ConsulApiConfig = {
  readonly listen: ListenConfig;
  readonly token: string | null;
  readonly tokenFile: string | null;
};

export type SourceConfig = DockerSourceConfig | FileSourceConfig;

export type DockerSourceConfig = {
  readonly type: "docker";
  readonly socket: string;
  /** This host's address for published ports. Null: the address used to reach the coordinators. */
  readonly host: string | null;
};

export type FileSourceConfig = {
  readonly type: "file";
  readonly path: string;
  /** The cluster of targets that name none. */
  readonly cluster: string | null;
};

export type ExecCommandConfig = {
  readonly command: readonly string[];
  readonly cwd: string | null;
  readonly env: Readonly<Record<string, string>>;
  readonly user: string | null;
};

export type AgentCommandConfig = ExecCommandConfig & {
  /** The tags of the servers that it starts. Absent if there are none. */
  readonly tags?: readonly string[];
  /** A trigger run is killed after this time. */
  readonly timeoutMs: number;
  /** Ports for the pool servers that this command starts. Null if it starts no servers. */
  readonly ports: PortRange | null;
  /** Time for a server's clients to finish before SIGTERM. If absent, the default applies. */
  readonly drainMs?: number;
  /** Time from SIGTERM to SIGKILL for a server. If absent, the default applies. */
  readonly stopTimeoutMs?: number;
};

/** Both ends are inclusive. */
export type PortRange = { readonly first: number; readonly last: number };
