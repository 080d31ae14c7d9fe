import * as z from "zod";
import { PASSPHRASE_LENGTH_MIN } from "../../tls/passphrase.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import type { ExecCommandConfig } from "../model.js";
import { proxyTarget } from "./balancer.js";
import { nodeObject, toNode } from "./node.js";
import { sentinel } from "./sentinel.js";
import { store } from "./store.js";
import { tls, tlsPattern, httpTls } from "./tls.js";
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
  userName,
} from "./values.js";

/* What belongs to one process on one host; nothing here is replicated. */

const COORDINATOR = CONFIG_DEFAULTS.coordinator;
const RAFT = CONFIG_DEFAULTS.raft;

/** Where a daemon is found. A URL's scheme is accepted, as the seed wrote `tls://host:port`. */
const peer = z
  .string()
  .transform((text) => text.replace(/^(tls|https?|grpcs?):\/\//, ""))
  .pipe(address);

const listenOrOff = z.union([z.literal(false), z.literal("off"), listen], {
  error: "expected a port, host:port, or false",
});

const SENTINEL_MEANS =
  "Answers clients of Redis Sentinel: port, or host:port, usually 0.0.0.0:26379, or a mapping; default: off";

/** The `coordinator` section. */
export const coordinator = z.strictObject({
  id: name.optional().describe("Unique among the coordinators; default: the host's name"),
  data_dir: path
    .optional()
    .describe(
      `Holds the log; must survive restarts; default: ${COORDINATOR.dataDir}, or below ~/.local/state for an ordinary user`,
    ),
  listen: listen
    .prefault(`${COORDINATOR.grpc.host}:${COORDINATOR.grpc.port}`)
    .describe("gRPC for agents and duckctl: port, or host:port"),
  http: listenOrOff
    .optional()
    .describe("REST and the dashboard: port, host:port, or false; default 127.0.0.1:8484"),
  http_tls: httpTls
    .optional()
    .describe("A certificate that browsers trust, for `http` beyond loopback; default: that of `tls`"),
  sentinel: sentinel.optional().describe(SENTINEL_MEANS),
  control_group: z
    .string()
    .regex(/^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$/, { error: "expected the name of a group, or its number" })
    .optional()
    .describe("Group that may control this coordinator on its host; default: only the user that runs it"),
  advertise: peer
    .optional()
    .describe("host:port where agents reach this coordinator; default: where it listens"),
  tls: tls.optional().describe("Certificates, for listening beyond loopback"),
  log_dir: path.optional().describe("Directory of log files; default: standard error"),
  pid_file: path.optional().describe("Written when ready, removed when stopped; default: none"),
  snapshot_entries: z
    .int()
    .min(100)
    .max(10_000_000)
    .default(COORDINATOR.snapshotEntries)
    .describe("Log entries kept before a snapshot replaces them"),
  agent_heartbeat: duration({ minMs: 1_000, maxMs: 60_000 })
    .optional()
    .describe("Between two signs of life of an agent; default: 1s up to 200 agents, 10s from 2000"),
  stream_workers: z
    .int()
    .min(0)
    .max(64)
    .optional()
    .describe("Processes that hold agents' TLS connections; default: beyond 2000 agents, one for every 2000"),
  store: store.optional().describe("Where the tier keeps its state; default: in `data_dir`, by itself"),
});

const raftTransport = z.strictObject({
  type: z.literal("raft"),
  address: secureListen.optional().describe("Where the other coordinators connect; default 127.0.0.1:9910"),
  tls: tlsPattern.optional().describe("Path pattern of the certificates; default clusterduck.%s"),
  passphrase: z
    .string()
    .min(PASSPHRASE_LENGTH_MIN, {
      message: `is too short: use at least ${PASSPHRASE_LENGTH_MIN} characters, as \`openssl rand -base64 24\` gives`,
    })
    .max(1_000)
    .optional()
    .describe("What all coordinators of the tier know; better in a file, or as ${VAR}"),
  passphrase_file: path.optional().describe("The file with the passphrase"),
  bootstrap: oneOrMore(peer).prefault([]).describe("The other coordinators, or some of them"),
  advertise: peer.optional().describe("host:port where the others reach it; default: where it listens"),
  heartbeat_interval: durationOr(RAFT.heartbeatMs, { minMs: 5, maxMs: 10_000 }).describe(
    "Between two signs of life of the leader; the same on all coordinators",
  ),
  election_timeout: durationOr(RAFT.electionMs, { minMs: 50, maxMs: 50_000 }).describe(
    "Silence of the leader before another is elected: at least 5 heartbeats",
  ),
  replace_dead_after: duration({ minMs: 5_000, maxMs: 365 * 86_400_000 })
    .optional()
    .describe(
      "Silence after which a coordinator is removed once another has taken its place; default: never",
    ),
});

const httpTransport = z.strictObject({
  type: z.literal("http"),
  listen: listen.describe("Port, or host:port"),
});

/** An entry of `transports`, the seed's form of what `coordinator` says as well. */
export const transport = z.discriminatedUnion("type", [raftTransport, httpTransport]);

/** Arguments may be empty: `redis-server --save ""` saves nothing. */
const commandWords = oneOrMore(z.string())
  .refine(([program = ""]) => program !== "", { message: "is empty: give the program and its arguments" })
  .refine((words) => !words.some((word) => word.includes("\0")), { message: "holds a NUL character" });

const commandObject = z.strictObject({
  command: commandWords.describe("Program and arguments; no shell unless you name one"),
  cwd: path.optional(),
  env: environment.prefault({}),
  user: userName.optional().describe("Run as this user"),
});

const execCommand = z
  .union([commandWords, commandObject])
  .transform((value) => (Array.isArray(value) ? { command: value, env: {} } : value))
  .transform(toCommand);

const agentCommand = z
  .union([
    commandWords,
    commandObject.extend({
      timeout: durationOr(CONFIG_DEFAULTS.action.timeoutMs, TIMER).describe(
        "A trigger's run that takes longer is ended",
      ),
      ports: portRange.optional().describe("Where servers that are started with it may listen: 7000-7099"),
    }),
  ])
  .transform((value) =>
    Array.isArray(value) ? { command: value, env: {}, timeout: CONFIG_DEFAULTS.action.timeoutMs } : value,
  )
  .transform((value) => ({ ...toCommand(value), timeoutMs: value.timeout, ports: value.ports ?? null }));

function toCommand({ command, cwd, env, user }: z.output<typeof commandObject>): ExecCommandConfig {
  return { command, cwd: cwd ?? null, env, user: user ?? null };
}

const agentNode = nodeObject
  .safeExtend({ cluster: z.string().describe("The cluster it joins") })
  .transform(({ cluster, ...rest }) => ({ ...toNode(rest), cluster }));

/** The `agent` section. */
export const agent = z.strictObject({
  id: name.optional().describe("Unique among the agents; default: the host's name"),
  coordinators: oneOrMore(peer)
    .refine((list) => list.length > 0, { message: "is empty: give at least one coordinator, host:port" })
    .prefault([...CONFIG_DEFAULTS.agent.coordinators])
    .describe("gRPC addresses of all coordinators"),
  tls: tls.optional().describe("Certificates, for coordinators that listen with TLS"),
  zone: line
    .min(1)
    .max(100)
    .default(CONFIG_DEFAULTS.agent.zone)
    .describe("What fails together: a rack, a data centre"),
  labels: labels.prefault({}).describe("Words of your own, to choose agents by"),
  nodes: z
    .array(agentNode)
    .prefault([])
    .describe("Nodes beside this agent that join their clusters through it"),
  proxies: z.record(name, proxyTarget).prefault({}).describe("Proxies this agent may write to, by balancer"),
  exec_checks: z
    .record(name, execCommand)
    .prefault({})
    .describe("Commands that exec checks may run here, by name"),
  commands: z
    .record(name, agentCommand)
    .prefault({})
    .describe("Commands that the clusters' configuration may name to have them run here"),
  extensions: z
    .record(name, path)
    .prefault({})
    .describe("Modules that module checks may load here, by name: a file, or the folder of an npm package"),
  dns: listenOrOff
    .optional()
    .describe(
      "Answers programs that ask by DNS where services are: port, host:port, or false; default 127.0.0.1:8600",
    ),
  http: listenOrOff
    .optional()
    .describe("The same by HTTP: port, host:port, or false; default 127.0.0.1:8601"),
  agent_check: listen
    .optional()
    .describe("Where HAProxies ask about the nodes beside this agent: port, or host:port; default: nowhere"),
  sentinel: sentinel.optional().describe(SENTINEL_MEANS),
  state_dir: path
    .optional()
    .describe(
      `What the agent remembers across restarts; default: ${CONFIG_DEFAULTS.agent.stateDir}, or below ~/.local/state for an ordinary user`,
    ),
  log_dir: path.optional().describe("Directory of log files; default: standard error"),
  pid_file: path.optional().describe("Written when ready, removed when stopped; default: none"),
});
