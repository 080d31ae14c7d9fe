import type { NodeAttributes } from "../model/node.js";
import type { TlsOption } from "./checks/parts.js";

/*
 * The configuration after reading: checked, defaults filled in, durations in milliseconds, addresses
 * canonical. `schema.ts` produces exactly these shapes from YAML.
 */

/** What the tier replicates. The rest of the file belongs to one process on one host. */
export type ReplicatedConfig = {
  readonly clusters: Readonly<Record<string, ClusterConfig>>;
  readonly balancers: Readonly<Record<string, BalancerConfig>>;
  /**
   * Receivers that clusters share; left out: none. Only plans and version checks read this: loading has already added
   * each receiver to its clusters as an incident trigger with the receiver's name.
   */
  readonly notifications?: Readonly<Record<string, SharedReceiver>>;
};

export type SharedReceiver = NotifyAction & { readonly escalateAfterMs?: number };

export type ClusterType = "redis" | "http" | "tcp" | "grpc";

export type ClusterConfig = {
  readonly name: string;
  readonly type: ClusterType;
  readonly nodes: readonly NodeConfig[];
  /** Ids of agents that may declare more, where `*` stands for any characters; left out: see `may-declare.ts`. */
  readonly agents?: readonly string[];
  readonly checks: readonly CheckConfig[];
  readonly triggers: readonly TriggerConfig[];
  /** Names of the shared receivers that it uses, sorted; left out: all. */
  readonly notifications?: readonly string[];
  /** A cluster without checks counts its nodes as healthy. */
  readonly passWithoutChecks: boolean;
  readonly minActiveNodes: number;
  readonly minSpareNodes: number;
  /** What agents start when nodes are missing. Left out: nothing. */
  readonly pool?: {
    /** A name from `commands` of the agents' own files. */
    readonly start: string;
    readonly maxPerAgent: number;
    /** Time for a new server to accept connections. Absent: the default. */
    readonly startTimeoutMs?: number;
  };
  /** Remove nodes that stayed down this long, milliseconds; null: never. */
  readonly purgeUnavailableMs: number | null;
  /**
   * Redis: `auto` replaces a primary that died, `off` leaves roles to others. Left out: primaries change when somebody
   * says so.
   */
  readonly failover?: "auto" | "off";
  /** Left out: the defaults. */
  readonly failoverPolicy?: FailoverPolicy;
  /** A primary takes no writes without a coordinator's word, though all others follow it. Left out: it goes on. */
  readonly failsafe?: false;
  readonly policy: PolicyConfig;
  /** Left out: the defaults. */
  readonly incidents?: IncidentTimes;
};

/** `CONFIG_DEFAULTS.failover` explains each setting. */
export type FailoverPolicy = {
  readonly downAfterMs: number;
  readonly busyTimeoutMs: number;
  readonly maxLagMs: number;
  readonly maxDisconnectMs: number;
  readonly maxDiscardBytes: number;
  readonly backups: number;
  readonly maxBackupBytes: number;
};

export type IncidentTimes = {
  /** People are told of what lasts so long, milliseconds, and of all that happened until then. */
  readonly waitMs: number;
  /** It is over once all has been well for so long, milliseconds. */
  readonly settleMs: number;
};

/** How votes become cuts, and what protects a cluster from our own mistakes (docs/reference). */
export type PolicyConfig = {
  /** Votes that must say down, over the configured coordinators. */
  readonly quorum: "majority" | "any" | "all" | number;
  readonly isDampingEnabled: boolean;
  /** Share of a cluster that timeout-based evidence may remove, 0 to 1; at least one node always may. */
  readonly removalBudget: number;
  /** Over this share of bad nodes (0 to 1) every node that is not certainly dead is rendered. */
  readonly panicThreshold: number;
};

export type NodeConfig = {
  readonly addr: string;
  readonly attributes: NodeAttributes;
  readonly isDisabled: boolean;
  readonly isSpare: boolean;
};

export type FrontendConfig = {
  readonly bind: readonly string[];
  readonly options: readonly string[];
  /** Left out: the one that it is called after. */
  readonly cluster?: string;
  /** Leads to nodes with that role alone; left out: to all. */
  readonly role?: "primary" | "replica";
};

/** A value from the configuration that is passed on as it is: check and action options. */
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
  /** Unique in its cluster: the `name` given, or the type, numbered when it repeats. */
  readonly id: string;
  readonly type: CheckType;
  /** Options of the type, already checked by the schema of that type (`checks/index.ts`). */
  readonly options: JsonObject;
  readonly everyMs: number;
  /** Time between two looks while the check fails, shorter than `everyMs`; left out: the same. */
  readonly failingEveryMs?: number;
  readonly timeoutMs: number;
  /** Failures in a row before the check counts as failed. */
  readonly fall: number;
  /** Passes in a row before it counts as passed. */
  readonly rise: number;
};

export type TriggerConfig = {
  /** Unique in its cluster: the `name` given, or the events joined by `+`, numbered when it repeats. */
  readonly id: string;
  readonly on: readonly TriggerEvent[];
  /** At most one run per this many milliseconds: events in between are joined into the next run. 0: no throttle. */
  readonly throttleMs: number;
  readonly env: Readonly<Record<string, string>>;
  readonly actions: readonly ActionConfig[];
  /** Of `incident`: only when nobody has acknowledged it for so long, milliseconds. */
  readonly escalateAfterMs?: number;
  /** Left out: once, on the leader. */
  readonly runOn?: RunOn;
};

export type RunOn =
  /** On each of them. */
  | { readonly kind: "coordinators" }
  /** On each that bears these labels. There are no other actions then. */
  | {
      readonly kind: "agents";
      readonly labels: Readonly<Record<string, string>>;
      readonly commands: readonly AgentCommand[];
    };

/** What an agent does for a trigger; all else stands in the agent's own file. */
export type AgentCommand = {
  /** That it has there. */
  readonly name: string;
  readonly retries: number;
};

/** `changed` is another word for `nodes`. */
export type TriggerEvent = "nodes" | "active" | "state" | "primary" | "incident";

/** What a trigger does; each type has a file in `triggers/actions/`. */
export type ActionConfig = ShellAction | ModuleAction | WebhookAction | NotifyAction;

/** How a process of an action runs. */
type ActionProcess = {
  readonly cwd: string | null;
  readonly env: Readonly<Record<string, string>>;
  /** Pass on the coordinator's own environment. */
  readonly inheritEnv: boolean;
  readonly timeoutMs: number;
  /** Run as this user (name or uid); null: as the coordinator. */
  readonly user: string | null;
  /** Further attempts after a failed one. */
  readonly retries: number;
};

/** Tells people. Files are read for each message, so that what is rotated needs no restart. */
export type NotifyAction = {
  readonly type: "notify";
  /** For one attempt. */
  readonly timeoutMs: number;
  readonly retries: number;
} & Receiver;

/** In the words of people's files, as with the options of checks. */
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
  /** Absent: STARTTLS if the server offers it. */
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
  /** Each signs; the newest first. Empty: nothing is signed, or `secretFile` has them. */
  readonly secrets: readonly string[];
  /** Absolute path, on every coordinator. */
  readonly secretFile: string | null;
  /** Beside our own. */
  readonly headers: Readonly<Record<string, string>>;
  readonly tls?: TlsOption;
  readonly timeoutMs: number;
  readonly retries: number;
};

export type ShellAction = ActionProcess & {
  readonly type: "shell";
  readonly commands: readonly string[];
  /** For a command from an agent's file: the key that sets `timeoutMs`. Never stored. */
  readonly timeoutSetting?: string;
};

/** Its file has to lie on every coordinator. */
export type ModuleAction = ActionProcess & ModuleConfig & { readonly type: "module" };

/** A JavaScript module of the user's. */
export type ModuleConfig = {
  /** A file, or the folder of an npm package. */
  readonly path: string;
  /** As they stand in the configuration: the module judges them. */
  readonly options: JsonObject;
};

/**
 * Programs that clusterduck configures; what is particular to each stands in `proxy-kinds.ts`. `template`: any other
 * that reads a file.
 */
export type ProxyKind = "haproxy" | "nginx" | "envoy" | "template";

export type BalancerConfig = {
  readonly type: ProxyKind;
  readonly name: string;
  /** Clusters it serves, in order. */
  readonly clusters: readonly string[];
  /**
   * `file`: the whole file is ours. `include`: the file holds our backends only and is given to the proxy
   * beside the user's file. `marker`: only the lines between `#<servers>` and `#</servers>` are ours.
   */
  readonly mode: "file" | "include" | "marker";
  /**
   * Who writes it: a coordinator that stands beside the proxy, or every agent that declares it. `ads`: nobody, the
   * proxy asks a coordinator over Envoy's aggregated discovery service.
   */
  readonly deliver: "local" | "agents" | "ads";
  /** With `agents`: labels that an agent must bear in order to write it; left out: none. */
  readonly agents?: Readonly<Record<string, string>>;
  /** Where and how, for local delivery; agents use their own `proxies` section. Null with the others. */
  readonly target: ProxyTargetConfig | null;
  /** Whole-file mode only. Key: the cluster that it leads to, or a name of its own. */
  readonly frontends: Readonly<Record<string, FrontendConfig>>;
  /** In the words of HAProxy's `balance`, whichever proxy it is. */
  readonly algorithm: string;
  /** `http` or `tcp`; null: what the cluster's type says. */
  readonly protocol: "http" | "tcp" | null;
  /**
   * Extra lines in the proxy's own language: of the whole process, of everything that speaks HTTP (HAProxy:
   * `defaults`), and of every backend. Whole-file and include mode.
   */
  readonly globalOptions: readonly string[];
  readonly defaultsOptions: readonly string[];
  readonly backendOptions: readonly string[];
  /** The proxy checks for itself beside us. */
  readonly isCheckedByProxy: boolean;
  /** With type `template`: the text, in Liquid, or those of several files by name; else empty. */
  readonly template: string | Readonly<Record<string, string>>;
  /** Let an empty cluster render an empty backend. */
  readonly mayBeEmpty: boolean;
  /** Time over which a returning node's weight grows back; 0: at once. */
  readonly slowStartMs: number;
  /** HAProxy asks the agent on each node's host at this port; left out: it does not. */
  readonly agentCheckPort?: number;
  /**
   * One proxy takes changed settings first, and the others when it has been well for this long. Left out: all take them
   * at once.
   */
  readonly canaryMs?: number;
  /** There with Envoy, and only there. */
  readonly envoy?: EnvoyConfig;
};

/** What no other proxy has. Words in capitals are Envoy's own. */
export type EnvoyConfig = {
  /** Where Envoy answers people on its host; null: nowhere. */
  readonly admin: ListenConfig | null;
  readonly connectTimeoutMs: number;
  /** Of one Redis command, where Envoy speaks Redis itself. */
  readonly opTimeoutMs: number;
  /** How the addresses of nodes that have names are followed. */
  readonly dnsType: "STRICT_DNS" | "LOGICAL_DNS";
  /** How a Redis cluster's keys are spread over all of its nodes; null: they are not, each node has all of them. */
  readonly lbPolicy: "MAGLEV" | "RING_HASH" | null;
};

/** A proxy on this host: which file is ours and how it takes a new one. */
export type ProxyTargetConfig = {
  readonly path: string;
  /** Where several files belong that are replaced together, by name; `path` is then the first of them. */
  readonly files?: Readonly<Record<string, string>>;
  /** The proxy's program, for validation. */
  readonly program: string;
  /** With type `template`: a command that judges the new file, $FILE, or the folder of several, $FILES; else, or without one, empty. */
  readonly check: string;
  /** With type `template`: what writes the files, from the JSON that the template gives. Left out: the template does. */
  readonly module?: ModuleConfig;
  /** The user's own command that says whether the proxy serves; empty: there is none. */
  readonly health: string;
  /** Limit for the `health` command. Absent: the default. */
  readonly healthTimeoutMs?: number;
  /** Limit for validation by `program` or `check`. Absent: the default. */
  readonly validateTimeoutMs?: number;
  /** Further files that the proxy is started with, for validation in include mode. */
  readonly extraFiles: readonly string[];
  readonly reload: ReloadConfig;
  /** Wait this long for further changes before a write (removals do not wait). */
  readonly quietMs: number;
  readonly quietMaxMs: number;
  /** At most one reload per this many milliseconds. */
  readonly reloadEveryMs: number;
  /** Where the running proxy can be asked what it runs; null: as its reload allows, or only the file. */
  readonly statsSocket: string | null;
};

/** A proxy that an agent may write to. */
export type AgentProxyConfig = ProxyTargetConfig & { readonly type: ProxyKind };

export type ReloadConfig =
  /** Master-worker mode with a master CLI socket (`haproxy -W -S /path`). */
  | { readonly kind: "master"; readonly socket: string; readonly timeoutMs?: number }
  /** The proxy's signal for it to the master process named in the pid file. */
  | { readonly kind: "pidFile"; readonly path: string; readonly timeoutMs?: number }
  /** The user's own command; exit 0 is success. */
  | { readonly kind: "command"; readonly command: string; readonly timeoutMs: number }
  /** Write the file only. */
  | { readonly kind: "none" };

/** Everything that one file says. */
export type FileConfig = {
  readonly replicated: ReplicatedConfig;
  readonly coordinator: CoordinatorConfig;
  readonly agent: AgentConfig;
  /** Absent if there are none. */
  readonly warnings?: readonly ConfigWarning[];
};

/** Something valid that is probably not what the author meant. The fields are those of `ConfigProblem`. */
export type ConfigWarning = {
  readonly line: number;
  readonly column: number;
  readonly path: string;
  readonly message: string;
};

export type ListenConfig = {
  readonly host: string;
  readonly port: number;
  /** May open the socket that stands for the port on this host, beside its owner. Left out: nobody. */
  readonly controlGroup?: string;
};

/** Who signs, who we are, and the proof of it: absolute paths; `ca` and `cert` may be the PEM text itself. */
export type TlsConfig = { readonly ca: string; readonly cert: string; readonly key: string };

/** A secret: itself, or the absolute path of the file that holds it. */
export type SecretConfig = { readonly text: string } | { readonly file: string };

/** How clients of Redis Sentinel are answered. */
export type SentinelConfig = {
  readonly listen: ListenConfig;
  /** By what name they log in; null: by Redis's own. */
  readonly username: string | null;
  /** With a password in each line. Null: everybody may ask, and nobody change anything. Absolute path. */
  readonly passwordFile: string | null;
  /** Null: without TLS. Absolute paths. */
  readonly tls: Pick<TlsConfig, "cert" | "key"> | null;
};

export type CoordinatorConfig = {
  /** Default: the host's name. */
  readonly id: string;
  readonly dataDir: string;
  readonly grpc: ListenConfig;
  /** null: the HTTP transport is off. */
  readonly http: ListenConfig | null;
  /** Null: clients of Redis Sentinel are not answered. */
  readonly sentinel: SentinelConfig | null;
  /** What the HTTP side shows instead of `tls`, so that browsers trust it; null: nothing. Absolute paths. */
  readonly httpTls: Pick<TlsConfig, "cert" | "key"> | null;
  /** Path of the CA's private key, which joining coordinators receive; null: they must bring a certificate. */
  readonly caKey: string | null;
  /** Where agents reach it, `host:port`; null: where it listens. */
  readonly advertise: string | null;
  /** null: none, and then only loopback is listened on. */
  readonly tls: TlsConfig | null;
  readonly raft: RaftTransportConfig;
  readonly logDir: string | null;
  readonly pidFile: string | null;
  /** Log entries kept before a snapshot replaces them. */
  readonly snapshotEntries: number;
  /** How long running trigger commands may continue when the coordinator stops. */
  readonly triggerStopTimeoutMs: number;
  /** Null: by the size of the fleet. */
  readonly agentHeartbeatMs: number | null;
  /** Null: by the size of the fleet. */
  readonly streamWorkers: number | null;
  /** Null: in `dataDir`. */
  readonly store: EtcdConfig | null;
};

/** An etcd that keeps a tier's state. */
export type EtcdConfig = {
  /** Addresses of its members, host:port. */
  readonly endpoints: readonly string[];
  /** Null: without TLS. Absolute paths, or the PEM text itself; null: the system's authorities, no certificate. */
  readonly tls: { readonly ca: string | null; readonly own: Pick<TlsConfig, "cert" | "key"> | null } | null;
  /** Null: etcd does not ask who comes. */
  readonly user: { readonly name: string; readonly passwordFile: string } | null;
  readonly prefix: string;
  /** False: etcd or its administrator compacts the history. Absent: true. */
  readonly compacts?: boolean;
};

/** How coordinators of one tier reach each other, in the seed's form. */
export type RaftTransportConfig = {
  /** False: the file names no such transport, and the coordinator stands alone. */
  readonly isEnabled: boolean;
  /** Where the others reach it, host:port; null: where it listens. */
  readonly advertise: string | null;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly address: ListenConfig;
  readonly bootstrap: readonly string[];
  /** What all coordinators of the tier know; null: certificates and join tokens are all that is asked for. */
  readonly passphrase: SecretConfig | null;
  /** A member that was silent for so long goes once another has taken its place, milliseconds; null: never. */
  readonly replaceDeadAfterMs: number | null;
};

export type AgentConfig = {
  /** Default: the host's name. */
  readonly id: string;
  /** gRPC addresses of all coordinators. */
  readonly coordinators: readonly string[];
  /** null: coordinators on this host, without TLS. */
  readonly tls: TlsConfig | null;
  readonly zone: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Nodes beside this agent that join their clusters through it. */
  readonly nodes: readonly (NodeConfig & { readonly cluster: string })[];
  /** Proxies this agent may write to. Key: balancer. */
  readonly proxies: Readonly<Record<string, AgentProxyConfig>>;
  /** Commands that `exec` checks may run here. Key: the check's `command` name. */
  readonly execChecks: Readonly<Record<string, ExecCommandConfig>>;
  /** Commands that may be run here when the clusters' configuration names them. */
  readonly commands: Readonly<Record<string, AgentCommandConfig>>;
  /** Modules that `module` checks may load here: paths. Key: the check's `module`. */
  readonly extensions: Readonly<Record<string, string>>;
  /** Where programs ask by DNS, and by HTTP, where services are; null: nowhere. */
  readonly dns: ListenConfig | null;
  readonly http: ListenConfig | null;
  /** DNS servers that get the queries for names outside our zone; empty: such queries are refused. */
  readonly recursors: readonly ListenConfig[];
  /** Networks in CIDR notation whose DNS clients are treated like those on loopback. */
  readonly dnsTrustedClients: readonly string[];
  /** Where HAProxies ask about the nodes beside this agent; null: nowhere. */
  readonly agentCheck: ListenConfig | null;
  /** Null: clients of Redis Sentinel are not answered. */
  readonly sentinel: SentinelConfig | null;
  readonly stateDir: string;
  readonly logDir: string | null;
  readonly pidFile: string | null;
};

export type ExecCommandConfig = {
  readonly command: readonly string[];
  readonly cwd: string | null;
  readonly env: Readonly<Record<string, string>>;
  readonly user: string | null;
};

export type AgentCommandConfig = ExecCommandConfig & {
  /** A trigger's run that takes longer is ended. */
  readonly timeoutMs: number;
  /** Where servers that are started with it may listen; null: it starts none. */
  readonly ports: PortRange | null;
  /** Time for a server's clients to finish before SIGTERM. Absent: the default. */
  readonly drainMs?: number;
  /** Time from SIGTERM to SIGKILL for a server. Absent: the default. */
  readonly stopTimeoutMs?: number;
};

/** Both included. */
export type PortRange = { readonly first: number; readonly last: number };
