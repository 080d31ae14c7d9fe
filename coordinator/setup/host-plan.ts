/** Plans the paths, addresses and configuration file of a new coordinator host. */
import { isIP } from "node:net";
import { dirname, join, resolve } from "node:path";
import { Document } from "yaml";
import { CONFIG_DEFAULTS, DEFAULT_CONFIG_PATH } from "../../common/config/defaults.js";
import type { TlsConfig } from "../../common/config/schema/tls.js";
import type { ListenConfig } from "../../common/config/schema/values.js";
import { editableYaml } from "../../common/config/yaml/document.js";
import { ClusterduckError } from "../../common/errors.js";
import { formatAddress } from "../../common/model/address.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { authorityFiles, leafFiles } from "../../common/tls/files.js";

export type PlanOptions = {
  /** One directory for all files (`--dir`). Default: the system-wide directories. */
  readonly dir?: string;
  readonly port: number;
  readonly raftPort: number;
  readonly httpPort: number;
};

/** Where `init` and `join` write files, and where the coordinator listens. All paths are absolute. */
export type HostPlan = {
  readonly id: string;
  /** The name or address under which other hosts reach this one. */
  readonly host: string;
  readonly isSystemWide: boolean;
  readonly configFile: string;
  readonly tlsDir: string;
  readonly dataDir: string;
  readonly agentDir: string;
  readonly listen: Readonly<Record<"grpc" | "raft" | "http", ListenConfig>>;
};

const HEADER = ` Created by duck-coordinator. You can edit this file.
 Add clusters and balancers here and reload, or apply them with: duckctl config apply FILE`;

export function configFileIn(dir: string | undefined): string {
  return dir === undefined ? DEFAULT_CONFIG_PATH : resolve(dir, "clusterduck.yaml");
}

export function planHost(id: string, host: string, options: PlanOptions): HostPlan {
  const { dir } = options;
  const configFile = configFileIn(dir);
  const wildcard = isIP(host) === 6 ? "::" : "0.0.0.0";
  const bindHost = isLoopbackHost(host) ? host : wildcard;
  return {
    id,
    host,
    isSystemWide: dir === undefined,
    configFile,
    tlsDir: join(dirname(configFile), "tls"),
    dataDir: dir === undefined ? CONFIG_DEFAULTS.coordinator.dataDir : resolve(dir, "coordinator"),
    agentDir: dir === undefined ? CONFIG_DEFAULTS.agent.stateDir : resolve(dir, "agent"),
    listen: {
      grpc: { host: bindHost, port: options.port },
      raft: { host: bindHost, port: options.raftPort },
      http: { host: CONFIG_DEFAULTS.coordinator.http.host, port: options.httpPort },
    },
  };
}

/** This host's only address, preferring IPv4. @throws ClusterduckError INVALID_ARGUMENT if it has none or several. */
export function onlyAddress(addresses: readonly string[]): string {
  const v4 = addresses.filter((address) => isIP(address) === 4);
  const [only, ...others] = v4.length > 0 ? v4 : addresses;
  if (only !== undefined && others.length === 0) return only;
  const problem =
    only === undefined ? "it has only loopback addresses" : `it has several: ${addresses.join(", ")}`;
  throw new ClusterduckError("INVALID_ARGUMENT", `Cannot choose the address of this host: ${problem}`, {
    hint: "Pass the name or address that the other hosts use to reach it: --host HOST",
  });
}

/** Where other hosts reach one of the coordinator's ports. */
export function publicAddress({ host, listen }: HostPlan, port: "grpc" | "raft"): string {
  return addressOf({ host, port: listen[port].port });
}

export function tlsFiles({ tlsDir, id }: HostPlan, role: "member" | "client"): TlsConfig {
  const name = role === "member" ? id : "admin";
  return { ca: authorityFiles(tlsDir).cert, ...leafFiles(tlsDir, { role, name }) };
}

/** Renders the configuration. @param agentText An existing file from `duck-agent join` to extend, or null. */
export function configText(plan: HostPlan, agentText: string | null): string {
  const { id, listen } = plan;
  const document: Document = agentText === null ? new Document({}) : editableYaml(agentText);
  const coordinator = {
    id,
    data_dir: plan.dataDir,
    listen: addressOf(listen.grpc),
    advertise: publicAddress(plan, "grpc"),
    http: addressOf(listen.http),
    tls: tlsFiles(plan, "member"),
    ca_key: authorityFiles(plan.tlsDir).key,
  };
  const raft = { type: "raft", address: addressOf(listen.raft), advertise: publicAddress(plan, "raft") };
  document.set("coordinator", document.createNode(coordinator));
  document.set("transports", document.createNode([raft]));
  if (agentText === null) {
    document.commentBefore = HEADER;
    // Host names may repeat when a host is replaced; coordinator IDs never do.
    document.set("agent", document.createNode({ id, state_dir: plan.agentDir }));
  }
  return document.toString({ lineWidth: 0 });
}

function addressOf({ host, port }: ListenConfig): string {
  return formatAddress({ kind: "tcp", host, port });
}
