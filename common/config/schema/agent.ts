import type { ExecCommandConfig, AgentCommandConfig } from "./agent-commands.js";
import type { ConsulApiConfig } from "./consul-api.js";
import type { NodeConfig } from "./node.js";
import type { AgentProxyConfig } from "./proxy-target.js";
import type { SentinelConfig } from "./sentinel.js";
import type { SourceConfig } from "./sources.js";
import type { DaemonTlsConfig } from "./tls.js";
import type { ListenConfig } from "./values.js";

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
