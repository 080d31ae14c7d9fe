import * as z from "zod";
import { tagsField } from "../../model/tags.js";
import { PASSPHRASE_LENGTH_MIN } from "../../tls/passphrase.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import type { ExecCommandConfig } from "./agent-commands.js";
import { proxyTarget } from "./balancer.js";
import { consulApi } from "./consul-api.js";
import { clientNetworks, recursors } from "./dns.js";
import { kubernetes } from "./kubernetes.js";
import { nodeObject, toNode } from "./node.js";
import { tagList } from "./tags.js";
import { sentinel } from "./sentinel.js";
import { nodeSource } from "./sources.js";
import { store } from "./store.js";
import { certifiedHost, tls, tlsPattern, httpTls } from "./tls.js";
import {
  TIMER,
  address,
  duration,
  durationOr,
  environment,
  labels,
  line,
  listen,
  name,
  oneOrMore,
  path,
  portRange,
  secureListen,
  userOrUid,
} from "./values.js";

/* The `coordinator`, `transports` and `agent` sections. They apply to one host and are not replicated. */

const COORDINATOR = CONFIG_DEFAULTS.coordinator;
const RAFT = CONFIG_DEFAULTS.raft;

/** A coordinator's address. A scheme is accepted, because the original clusterduck uses `tls://host:port`. */
const peer = z
  .string()
  .transform((text) => text.replace(/^(tls|https?|grpcs?):\/\//, ""))
  .pipe(address);

const listenOrOff = z.union([z.literal(false), z.literal("off"), listen], {
  error: "expected a port, host:port, or false",
});

const SENTINEL_DESCRIPTION =
  "Redis Sentinel endpoint: a port, host:port (usually 0.0.0.0:26379), or a mapping. Default: off";

export const coordinator = z.strictObject({
  id: name.optional().describe("Unique ID of this coordinator. Default: the host name"),
  data_dir: path
    .optional()
    .describe(
      `Persistent directory for the replicated log. Default: ${COORDINATOR.dataDir}, or under ~/.local/state for a regular user`,
    ),
  listen: listen
    .prefault(`${COORDINATOR.grpc.host}:${COORDINATOR.grpc.port}`)
    .describe("gRPC listen address for agents and duckctl: a port, or host:port"),
  http: listenOrOff
    .optional()
    .describe(
      "Listen address of the HTTP API and web UI: a port, host:port, or false. Default: 127.0.0.1:8484",
    ),
  http_tls: httpTls
    .optional()
    .describe(
      "Certificate for `http` on a non-loopback address, such as one that browsers trust. Default: the `tls` certificate",
    ),
  sentinel: sentinel.optional().describe(SENTINEL_DESCRIPTION),
  control_group: z
    .string()
    .regex(/^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$/, { error: "expected a group name or GID" })
    .optional()
    .describe("Unix group that may control this coordinator locally. Default: only the user that runs it"),
  advertise: peer.optional().describe("host:port that agents connect to. Default: the listen address"),
  tls: tls.optional().describe("mTLS certificates. Required to listen on a non-loopback address"),
  ca_key: path
    .optional()
    .describe(
      "Private key of the CA in `tls`, with which the coordinator issues or renews its certificate. A new coordinator with a valid join token receives a copy. Default: none",
    ),
  tls_hosts: oneOrMore(certifiedHost)
    .prefault([])
    .describe(
      "More host names and IP addresses for the certificate that the coordinator issues from `ca_key`",
    ),
  agent_token_file: path
    .optional()
    .describe("File with the shared tokens that let agents join, one per line. Default: none"),
  admin_token_file: path
    .optional()
    .describe("File with access tokens for the admin role, one per line. Default: none"),
  metrics_token_file: path
    .optional()
    .describe("File with bearer tokens for /metrics only, one per line. Default: none"),
  log_dir: path.optional().describe("Directory for log files. Default: standard error"),
  pid_file: path.optional().describe("PID file, written when ready and removed on exit. Default: none"),
  auto_reload: z
    .boolean()
    .optional()
    .describe("Reload this file when it changes. Default: only in a ConfigMap or Secret volume"),
  snapshot_entries: z
    .int()
    .min(100)
    .max(10_000_000)
    .default(COORDINATOR.snapshotEntries)
    .describe("Number of log entries after which a snapshot is taken"),
  trigger_stop_timeout: durationOr(COORDINATOR.triggerStopTimeoutMs, { maxMs: TIMER.maxMs }).describe(
    "Time that running trigger commands get to finish when the coordinator stops",
  ),
  agent_heartbeat: duration({ minMs: 1_000, maxMs: 60_000 })
    .optional()
    .describe("Heartbeat interval of agents. Default: 1s up to 200 agents, rising to 10s at 2000"),
  stream_workers: z
    .int()
    .min(0)
    .max(64)
    .optional()
    .describe("Worker processes for agent TLS connections. Default: one per 2000 agents, above 2000 agents"),
  kubernetes: kubernetes
    .optional()
    .describe("Kubernetes Services that the leader updates, and StatefulSets whose size it follows"),
  store: store
    .optional()
    .describe("External store for the coordinators' state. Default: the built-in Raft log in `data_dir`"),
});

const raftTransport = z.strictObject({
  type: z.literal("raft"),
  address: secureListen
    .optional()
    .describe("Listen address for the other coordinators. Default: 127.0.0.1:9910"),
  tls: tlsPattern.optional().describe("Path pattern of the certificates. Default: clusterduck.%s"),
  passphrase: z
    .string()
    .min(PASSPHRASE_LENGTH_MIN, {
      message: `is too short: use at least ${PASSPHRASE_LENGTH_MIN} characters, for example from \`openssl rand -base64 24\``,
    })
    .max(1_000)
    .optional()
    .describe("Secret shared by all coordinators. Prefer passphrase_file or ${VAR}"),
  passphrase_file: path.optional().describe("File that contains the passphrase"),
  bootstrap: oneOrMore(peer).prefault([]).describe("Addresses of some or all of the other coordinators"),
  advertise: peer
    .optional()
    .describe("host:port that the other coordinators connect to. Default: the listen address"),
  heartbeat_interval: durationOr(RAFT.heartbeatMs, { minMs: 5, maxMs: 10_000 }).describe(
    "Heartbeat interval of the leader. Use the same value on all coordinators",
  ),
  election_timeout: durationOr(RAFT.electionMs, { minMs: 50, maxMs: 50_000 }).describe(
    "Time without a heartbeat before a leader election starts. At least 5 heartbeat intervals",
  ),
  replace_dead_after: duration({ minMs: 5_000, maxMs: 365 * 86_400_000 })
    .optional()
    .describe(
      "Remove a coordinator that has been unreachable for this long, once a replacement has joined. Default: never",
    ),
});

const httpTransport = z.strictObject({
  type: z.literal("http"),
  listen: listen.describe("Listen address: a port, or host:port"),
});

/** An entry of `transports`, the original clusterduck's syntax for the coordinator's listeners. */
export const transport = z.discriminatedUnion("type", [raftTransport, httpTransport]);

/** Arguments may be empty, as in `redis-server --save ""`. */
const argv = oneOrMore(z.string())
  .refine(([program = ""]) => program !== "", { message: "is empty: list the program and its arguments" })
  .refine((words) => !words.some((word) => word.includes("\0")), {
    message: "must not contain a NUL character",
  });

const commandObject = z.strictObject({
  command: argv.describe("Program and arguments, run without a shell"),
  cwd: path.optional(),
  env: environment.prefault({}),
  user: userOrUid.optional().describe("Run as this user"),
});

const execCommand = z
  .union([argv, commandObject])
  .transform((value) => (Array.isArray(value) ? { command: value, env: {} } : value))
  .transform(toCommand);

const agentCommand = z
  .union([
    argv,
    commandObject.extend({
      timeout: durationOr(CONFIG_DEFAULTS.action.timeoutMs, TIMER).describe(
        "A trigger run or restart command is killed after this time",
      ),
      ports: portRange
        .optional()
        .describe("Port range for servers started with this command, such as 7000-7099"),
      drain: duration({ maxMs: TIMER.maxMs })
        .optional()
        .describe("Time for a server's clients to finish before it gets SIGTERM. Default: 10s"),
      tags: tagList.optional().describe("Tags of the servers that this command starts"),
      stop_timeout: duration(TIMER)
        .optional()
        .describe("Time from SIGTERM until a server is killed. Default: 30s"),
    }),
  ])
  .transform((value) =>
    Array.isArray(value) ? { command: value, env: {}, timeout: CONFIG_DEFAULTS.action.timeoutMs } : value,
  )
  .transform((value) => ({
    ...toCommand(value),
    timeoutMs: value.timeout,
    ports: value.ports ?? null,
    ...tagsField(value.tags),
    ...(value.drain === undefined ? {} : { drainMs: value.drain }),
    ...(value.stop_timeout === undefined ? {} : { stopTimeoutMs: value.stop_timeout }),
  }));

function toCommand({ command, cwd, env, user }: z.output<typeof commandObject>): ExecCommandConfig {
  return { command, cwd: cwd ?? null, env, user: user ?? null };
}

const agentNode = nodeObject
  .safeExtend({ cluster: z.string().describe("The cluster to register the node in") })
  .transform(({ cluster, ...rest }) => ({ ...toNode(rest), cluster }));

export const agent = z.strictObject({
  id: name.optional().describe("Unique ID of this agent. Default: the host name"),
  coordinators: oneOrMore(peer)
    .refine((list) => list.length > 0, { message: "is empty: list at least one coordinator as host:port" })
    .prefault([...CONFIG_DEFAULTS.agent.coordinators])
    .describe("gRPC addresses of all coordinators"),
  tls: tls.optional().describe("mTLS certificates. Required if the coordinators use TLS"),
  join_token_file: path
    .optional()
    .describe(
      "File with a token from the coordinators' `agent_token_file`, to join automatically. Default: none",
    ),
  zone: line
    .min(1)
    .max(100)
    .default(CONFIG_DEFAULTS.agent.zone)
    .describe("Failure domain, such as a rack or data center"),
  labels: labels.prefault({}).describe("Labels for selecting this agent in triggers and load balancers"),
  nodes: z.array(agentNode).prefault([]).describe("Local nodes that this agent registers in their clusters"),
  sources: z
    .array(nodeSource)
    .prefault([])
    .describe("Where this agent finds more nodes: containers, or a watched file"),
  proxies: z
    .record(name, proxyTarget)
    .prefault({})
    .describe("Local proxies that this agent configures, by load balancer name"),
  exec_checks: z
    .record(name, execCommand)
    .prefault({})
    .describe("Commands that exec checks may run on this host, by name"),
  commands: z
    .record(name, agentCommand)
    .prefault({})
    .describe("Commands that triggers, pools and rolling restarts may run on this host, by name"),
  extensions: z
    .record(name, path)
    .prefault({})
    .describe(
      "Modules that module checks may load on this host, by name: a file, or an npm package directory",
    ),
  dns: listenOrOff
    .optional()
    .describe(
      "Listen address for DNS service discovery: a port, host:port, or false. Default: 127.0.0.1:8600",
    ),
  http: listenOrOff
    .optional()
    .describe(
      "Listen address for HTTP service discovery: a port, host:port, or false. Default: 127.0.0.1:8601",
    ),
  datacenter: z
    .string()
    .regex(/^[a-z0-9][a-z0-9_-]{0,62}$/, {
      error: "is not a valid datacenter name: use up to 63 lower-case letters, digits, _ and -, such as dc1",
    })
    .default(CONFIG_DEFAULTS.agent.datacenter)
    .describe("The datacenter that Consul clients see, and that DNS names may contain"),
  dns_consul_domain: z.boolean().default(false).describe("Also answer DNS queries for names under .consul"),
  recursors: recursors
    .prefault([])
    .describe("DNS servers to which the agent forwards queries for names outside .duck: IP or IP:PORT"),
  dns_trusted_clients: clientNetworks
    .prefault([])
    .describe("Networks besides loopback that may use the recursors and get UDP responses of any size"),
  consul_api: consulApi
    .optional()
    .describe(
      "Consul-compatible discovery API: a port (usually 8500), host:port, or a mapping. Default: off",
    ),
  probes: listenOrOff
    .optional()
    .describe("Listen address for the HTTP probes /livez and /readyz: a port, or host:port. Default: off"),
  pre_stop_socket: path
    .optional()
    .describe("Unix socket on which redis-cli can send PRE-STOP before Redis stops. Default: none"),
  agent_check: listenOrOff
    .optional()
    .describe("Listen address for HAProxy agent checks of local nodes: a port, or host:port. Default: off"),
  sentinel: sentinel.optional().describe(SENTINEL_DESCRIPTION),
  state_dir: path
    .optional()
    .describe(
      `Persistent directory for the agent's state. Default: ${CONFIG_DEFAULTS.agent.stateDir}, or under ~/.local/state for a regular user`,
    ),
  log_dir: path.optional().describe("Directory for log files. Default: standard error"),
  pid_file: path.optional().describe("PID file, written when ready and removed on exit. Default: none"),
  auto_reload: z
    .boolean()
    .optional()
    .describe("Reload this file when it changes. Default: only in a ConfigMap or Secret volume"),
});
