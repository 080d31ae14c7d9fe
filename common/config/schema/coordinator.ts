import type { KubernetesConfig } from "./kubernetes.js";
import type { SentinelConfig } from "./sentinel.js";
import type { EtcdConfig } from "./store.js";
import type { TlsConfig, DaemonTlsConfig } from "./tls.js";
import type { ListenConfig, SecretConfig } from "./values.js";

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
