/** What the fixtures of all feature levels have in common: their configuration, their services, and the queries. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { Server } from "node:http";
import { join } from "node:path";

/** Stored paths are absolute. This one is the working directory of each program, so a fixture opens in any folder. */
const HERE = "/proc/self/cwd";

export const nodeAddr = (name: string): string => `unix:${HERE}/${name}.sock`;

/** The nodes that respond. The node "dead" does not. */
export const LIVE_NODES = ["plain", "heavy", "spare", "added", "broken", "declared"] as const;

export async function serveNode(folder: string, name: string): Promise<Server> {
  const server = createServer((_request, response) => response.end("ok"));
  await once(server.listen(join(folder, `${name}.sock`)), "listening");
  return server;
}

/** The first fixture level with a rolling restart. */
export const RESTART_LEVEL = 18;

/** The `duckctl` queries whose JSON output a fixture records, with the first fixture level that has each. */
export const QUERIES: Readonly<Record<string, number>> = {
  "nodes list": 1,
  "triggers runs --limit 1000": 1,
  events: 1,
  "config show": 1,
  "tokens list": 1,
  [`explain web ${nodeAddr("dead")}`]: 1,
  "config history": 14,
  "access list": 14,
  "audit list": 14,
  "restarts list": RESTART_LEVEL,
};

/** The first fixture level with availability, latency and lag history. */
export const HISTORY_LEVEL = 18;

/**
 * The replicated configuration. It uses every section that a level knows, so add new sections and types here. The
 * clusters without nodes are only stored: their checks and triggers never run.
 */
export function clustersYaml(level: number, algorithm: string): string {
  const since = (first: number, text: string): string => (level >= first ? text : "");
  return `${since(16, LEVEL_16_NOTIFICATIONS)}clusters:
  web:
    type: http
    nodes:
      - ${nodeAddr("plain")}
      - { addr: "${nodeAddr("heavy")}", weight: 50, comment: "Größe 2"${since(18, ", tags: [1.10]")}${since(20, ', login: "${FIXTURE_PASSWORD:-made-up}"')} }
      - ${nodeAddr("dead")}
      - { addr: "${nodeAddr("spare")}", spare: true }
    health_checks: [{ type: http, url: /health, timeout: 20s, fall: 2, rise: 1 }]
${since(23, "    policy: { eject_outliers: true }\n")}    triggers: [{ name: note, on: [nodes], do: [{ type: shell, commands: ["echo noted"] }] }]
    balancers:
      - { name: edge, type: haproxy, mode: file, path: ${HERE}/haproxy.cfg, bind: 8080, reload: none, program: "true", algorithm: ${algorithm}${since(17, ", validate_timeout: 1m, health_timeout: 10s")} }
  app:
    type: http
${since(18, '    tags: [v2, "rule=Host(`a`, `b`)"]\n')}    health_checks: [{ type: http, timeout: 20s, rise: 1 }]
    triggers: [{ name: fails, on: [nodes], do: [{ type: shell, commands: ["echo sorry; exit 3"] }] }]
  cache:
    type: redis
    health_checks: [{ type: basic, password: example }, { type: info, max_lag: 5s }]
    policy: { quorum: any, damping: false }
    purge_unavailable: 1h${since(14, "\n    failover: auto\n    failsafe: false\n    incidents: { wait: 5s }")}${since(15, `\n    failover_policy: { down_after: 2s${since(21, `, connect_by: ip, bootstrap_expect: ${level >= 22 ? 2 : 1}, wait_for_primary: 5m`)}${since(22, ", wait_replicas: 1, wait_aof: true, external_primary: 'old.invalid:6379'")}${since(23, ", accept_data_loss: true")} }`)}
  other:
    type: tcp
    health_checks:
      - { type: tcp, send: ping, expect: { regex: "^pong" }, interval_after_fail: 200ms }
      - { type: grpc${since(17, ", certificate_expiry_days: 7")} }
      - { type: websocket, flow: [{ send: ping }, { expect: { contains: pong } }] }
      - { type: exec, command: probe }${since(18, LEVEL_18_ROLES)}${since(22, LEVEL_22_HANDSHAKES)}
${since(14, `    pool: { start: server${since(17, ", start_timeout: 2m")} }\n${LEVEL_14_CLUSTER}`)}${since(17, LEVEL_17_MAIL)}${since(17, LEVEL_17_HEADERS)}${since(20, LEVEL_20_RECEIVER)}balancers:
  remote: { type: haproxy, clusters: [cache, other], deliver: agents, may_be_empty: true }
${since(14, LEVEL_14_BALANCERS)}${since(18, LEVEL_18_ROUTES)}${since(20, LEVEL_20_STRIP_PREFIX)}${since(22, "    retry_buffer: 4MiB\n")}${since(23, "    check: false\n    slow_start: 30s\n")}`;
}

const LEVEL_16_NOTIFICATIONS =
  "notifications: { late: { via: url, url_file: /absent, escalate_after: 1d } }\n";

const LEVEL_14_CLUSTER = `    agents: "pool-*"
    triggers:
      - { on: [state], do: [{ type: webhook, url: "https://hooks.invalid/", secret: example }] }
      - on: [state]
        do:
          - { type: notify, via: slack, url_file: /absent }
          - { type: notify, via: pagerduty, routing_key_file: /absent }
          - { type: notify, via: alertmanager, url_file: /absent }
          - { type: notify, via: mail, server: "smtp://mail.invalid", from: a@mail.invalid, to: b@mail.invalid }
      - { on: [state], run_on: { agents: { rack: r9 } }, do: [{ type: command, name: reload }] }
`;

const LEVEL_17_MAIL = `      - name: relay
        on: [state]
        do: { type: notify, via: mail, from: root, to: root, helo: duck.invalid, tls: { server_name: box }, allow_insecure_auth: false }
`;

const LEVEL_20_RECEIVER = `      - name: nodes-only
        do: { type: notify, via: url, url_file: /absent, lost_agents: false }
`;

const LEVEL_17_HEADERS = `      - name: authenticated
        on: [state]
        do:
          - { type: notify, via: url, url_file: /absent, headers: { X-Key: example }, headers_file: /absent, tls: { server_name: box } }
          - { type: notify, via: alertmanager, url_file: /absent, headers: { X-Key: example }, headers_file: /absent, tls: true }
`;

const LEVEL_14_BALANCERS = `  front: { type: nginx, clusters: [other], agents: { rack: r9 }, canary: 1m, may_be_empty: true }
  mesh: { type: envoy, clusters: [cache], frontends: { writes: { bind: 6379, cluster: cache, role: primary } }, may_be_empty: true }
  hosts: { type: template, clusters: [other], template: "{{ clusters | json }}", may_be_empty: true }
`;

const LEVEL_18_ROLES = `
      - { type: http, port: 8008, port_attribute: api_port, roles: { primary: /primary, replica: /replica } }`;

const LEVEL_22_HANDSHAKES = `
      - { type: tcp, name: mysql, mysql_user: probe, proxy_protocol: v2 }
      - { type: http, name: direct, proxy_protocol: false }`;

const LEVEL_18_ROUTES = `  sites:
    type: envoy
    may_be_empty: true
    frontends:
      edge: { bind: 443, cluster: app, routes: [{ host: "*.example.com", path: /api, cluster: app }], certificates: [{ file: /absent.pem, hosts: example.com }] }
`;

const LEVEL_20_STRIP_PREFIX =
  "      api: { bind: 8443, routes: [{ path: /api, cluster: app, strip_prefix: true }] }\n";

export type Ports = { readonly grpc: number; readonly raft: number };

/** The ports in a fixture. Fixtures are recorded in a private network namespace. */
export const RECORDED_PORTS: Ports = { grpc: 7400, raft: 9910 };

/** The first level whose agent reads its node from `targets.json`. A fixture has only the agent's saved list. */
export const SOURCE_LEVEL = 18;

/** The first level with a certificate that was registered with the shared token. */
export const SHARED_TOKEN_LEVEL = 21;

/** The sections of the configuration that belong to one host. @param etcd An endpoint, or null for the built-in log. */
export function hostYaml(level: number, { grpc, raft }: Ports, etcd: string | null): string {
  const nodes =
    level >= SOURCE_LEVEL
      ? `sources: [{ type: file, path: ${HERE}/targets.json, cluster: app }]`
      : `nodes: [{ cluster: app, addr: "${nodeAddr("declared")}", rack: r1 }]`;
  const tls = (role: string): string =>
    `{ ca: tls/ca.crt, cert: tls/${role}-c1.crt, key: tls/${role}-c1.key }`;
  const token = level >= SHARED_TOKEN_LEVEL ? ", agent_token_file: tls/agent-token" : "";
  const store = etcd === null ? "" : `, store: { etcd: { endpoints: ["${etcd}"] } }`;
  return `coordinator: { id: c1, data_dir: data, listen: ${grpc}, http: off, tls: ${tls("member")}${token}${store} }
transports: [{ type: raft, address: "127.0.0.1:${raft}" }]
agent:
  id: c1
  coordinators: ["127.0.0.1:${grpc}"]
  state_dir: agent
  tls: ${tls("agent")}
  ${nodes}${level >= RESTART_LEVEL ? '\n  commands: { deploy: { command: ["true"] } }' : ""}
`;
}

export function connectionFlags(folder: string, { grpc }: Ports): readonly string[] {
  const files = { "--cacert": "ca.crt", "--cert": "client-admin.crt", "--key": "client-admin.key" };
  const flags = Object.entries(files).flatMap(([flag, file]) => [flag, join(folder, "tls", file)]);
  return [...flags, "--server", `127.0.0.1:${grpc}`, "--timeout", "60s"];
}

/** What the programs of a level showed when their data was recorded. */
export type Shown = {
  /** Unix milliseconds. */
  readonly atMs: number;
  /** The JSON output of each query in `QUERIES`, and of `uptime` for a fixed period. */
  readonly answers: Readonly<Record<string, unknown>>;
  /** The `server` lines of the rendered HAProxy configuration. */
  readonly servers: readonly string[];
  /** The output of `duck-agent status --json`. */
  readonly agent: { readonly clusterId: string; readonly nodes: number };
};

export function serverLines(haproxyConfig: string): readonly string[] {
  // Older programs rendered no checked copies.
  return haproxyConfig
    .replaceAll(/^backend \S+:checked\n(?: .*\n)*/gm, "")
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line.startsWith("server "));
}
