/**
 * The installation in the screenshots: three coordinators with mutual TLS, four agents, HAProxy, Redis servers and web
 * servers. It needs private namespaces, whose end also removes its processes, addresses and files.
 */
import { execFileSync, spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { Server } from "node:http";
import { join } from "node:path";

import { runDuckctl, succeed } from "../support/duckctl.js";
import { startHaproxy } from "../support/haproxy.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { createTlsTier, DAY_MS } from "../support/tls.js";
import { until } from "../support/until.js";

/** Paths appear in the web UI, so this one is the same on every machine. */
export const FOLDER = "/run/clusterduck";
export const CLUSTERS_YAML = readFileSync(new URL("clusters.yaml", import.meta.url), "utf8");

const addrs = (subnet: number, count: number, port: number): string[] =>
  Array.from({ length: count }, (_, at) => `10.0.${subnet}.${11 + at}:${port}`);

/** The nodes of each cluster, and their usual check latency. The first Redis node starts as the primary. */
export const CLUSTERS = {
  cache: { isRedis: true, latencyMs: 0.6, nodes: addrs(1, 3, 6379) },
  sessions: { isRedis: true, latencyMs: 0.5, nodes: addrs(1, 3, 6380) },
  api: { isRedis: false, latencyMs: 12, nodes: addrs(2, 6, 8080) },
  shop: { isRedis: false, latencyMs: 31, nodes: addrs(4, 4, 8080) },
  queue: { isRedis: false, latencyMs: 0.9, nodes: addrs(3, 2, 5672) },
} as const;

const COORDINATORS = { c1: "10.0.0.11", c2: "10.0.0.12", c3: "10.0.0.13" } as const;
const HOSTS = Object.values(COORDINATORS);
const BALANCER_HOST = "10.0.0.100";

type Env = Readonly<Record<string, string | undefined>>;

export type Installation = {
  /** Returns the output. @throws unless the command succeeds. */
  readonly duckctl: (...args: readonly string[]) => Promise<string>;
  readonly query: <Result>(...args: readonly string[]) => Promise<Result>;
  /** Kills a Redis server, or closes another. */
  readonly stopNode: (addr: string) => void;
  readonly startWebNode: (addr: string) => Promise<void>;
  /** Restarts one coordinator at a time, in the normal environment. `whileStopped` gets its data directory. */
  readonly restartCoordinators: (whileStopped: (dataDir: string) => Promise<void>) => Promise<void>;
};

/** @param env Additional variables for the first start of the coordinators. */
export async function startInstallation(env: Env): Promise<Installation> {
  prepareHost();
  const nodes = await startNodes();
  const tls = await createTlsTier("production");
  const validity = { hosts: HOSTS, wallMs: Date.now() - 60 * DAY_MS, lifetimeMs: 365 * DAY_MS };
  const servers = HOSTS.map((host) => `${host}:7400`);

  const coordinators = new Map<string, RunningProgram>();
  const startCoordinator = async (id: string, more: Env = {}): Promise<void> => {
    const program = runDaemon("duck-coordinator", id, more);
    coordinators.set(id, program);
    await program.event(({ event }) => event === "coordinator.started");
  };
  for (const [id, host] of Object.entries(COORDINATORS)) {
    const listeners = { listen: `${host}:7400`, http: `${host}:8484` };
    // Long timeouts keep a busy machine from adding failures to the pictures.
    const timing = { heartbeat_interval: "250ms", election_timeout: "3s" };
    const coordinator = {
      id,
      data_dir: "data",
      agent_heartbeat: "3s",
      ...listeners,
      tls: await tls.issue("member", id, validity),
    };
    const bootstrap = HOSTS.map((each) => `${each}:9910`);
    const raft = { type: "raft", address: `${host}:9910`, bootstrap, ...timing };
    const own = `coordinator: ${JSON.stringify(coordinator)}\ntransports: [${JSON.stringify(raft)}]\n`;
    writeFileSync(configPath(id), CLUSTERS_YAML + own);
  }
  await Promise.all(Object.keys(COORDINATORS).map((id) => startCoordinator(id, env)));

  await startAgents(async (id, settings) => {
    const identity = { id, state_dir: "state", tls: await tls.issue("agent", id, validity) };
    const agent = { ...identity, coordinators: servers, dns: false, http: false, ...settings };
    writeFileSync(configPath(id), JSON.stringify({ agent }));
    await runDaemon("duck-agent", id).event(({ event }) => event === "stream.connected");
  });

  const { ca, cert, key } = await tls.issue("client", "admin", validity);
  const cliEnv = { DUCK_SERVER: servers.join(), DUCK_CACERT: ca, DUCK_CERT: cert, DUCK_KEY: key };
  const cli = { duckctl: (...args: readonly string[]) => runDuckctl(args, { env: cliEnv }) };
  const query: Installation["query"] = async (...args) =>
    JSON.parse(await succeed(cli, ...args, "-o", "json"));
  return {
    ...nodes,
    duckctl: (...args) => succeed(cli, ...args),
    query,
    restartCoordinators: async (whileStopped) => {
      const members = await query<{ id: string; role: string }[]>("coordinators", "list");
      // With the leader last, the leadership changes only once.
      for (const { id } of members.toSorted(
        (a, b) => Number(a.role === "leader") - Number(b.role === "leader"),
      )) {
        coordinators.get(id)?.signal("SIGTERM");
        await coordinators.get(id)?.ended;
        await whileStopped(join(FOLDER, id, "data"));
        await startCoordinator(id);
      }
    },
  };
}

function prepareHost(): void {
  const nodeHosts = Object.values(CLUSTERS).flatMap(({ nodes }) => nodes.map((addr) => split(addr).host));
  const hosts = new Set([...HOSTS, BALANCER_HOST, ...nodeHosts]);
  const commands = ["link set lo up", ...[...hosts].map((host) => `address add ${host}/32 dev lo`)];
  execFileSync("ip", ["-batch", "-"], { input: `${commands.join("\n")}\n` });
  execFileSync("hostname", ["admin-1"]);
  execFileSync("mount", ["-t", "tmpfs", "tmpfs", "/run"]);
  mkdirSync(FOLDER);
  process.env["TMPDIR"] = FOLDER;
}

/** Runs a program with its ID as the host name. */
function runDaemon(name: "duck-agent" | "duck-coordinator", id: string, env: Env = {}): RunningProgram {
  const wrapper = ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', id];
  return runProgram(name, ["-c", configPath(id)], { ...process.env, ...env }, wrapper);
}

function configPath(id: string): string {
  mkdirSync(join(FOLDER, id), { recursive: true });
  return join(FOLDER, id, "clusterduck.yaml");
}

async function startAgents(startAgent: (id: string, settings: object) => Promise<void>): Promise<void> {
  const [path, masterSocket] = [join(FOLDER, "haproxy.cfg"), join(FOLDER, "haproxy-master.sock")];
  const edge = { path, stats_socket: "haproxy.sock", reload: { master: masterSocket } };
  await Promise.all([
    ...["eu-1a", "eu-1b", "eu-1c"].map((zone, at) => {
      const nodes = (["cache", "sessions"] as const).map((name) => ({
        cluster: name,
        addr: CLUSTERS[name].nodes[at],
      }));
      return startAgent(`db-${at + 1}`, { zone, labels: { role: "redis" }, nodes });
    }),
    startAgent("lb-1", { zone: "eu-1a", labels: { role: "edge" }, proxies: { edge } }),
  ]);
  await until(() => existsSync(path), "the agent writes HAProxy's configuration");
  await startHaproxy({ files: [path], masterSocket });
}

async function startNodes(): Promise<Pick<Installation, "stopNode" | "startWebNode">> {
  const redis = new Map<string, ChildProcess>();
  const web = new Map<string, Server>();
  for (const { isRedis, latencyMs, nodes } of Object.values(CLUSTERS))
    for (const addr of nodes) {
      if (isRedis) redis.set(addr, spawnRedis(addr, nodes[0] ?? addr));
      else
        web.set(
          addr,
          createServer((_request, response) => setTimeout(() => response.end("ok"), latencyMs)),
        );
    }
  const startWebNode = async (addr: string): Promise<void> => {
    const server = web.get(addr);
    if (server === undefined) throw new Error(`No web server at ${addr}`);
    await once(server.listen(split(addr)), "listening");
  };
  await Promise.all([...web.keys()].map(startWebNode));
  const stopNode = (addr: string): void => {
    redis.get(addr)?.kill("SIGKILL");
    web.get(addr)?.close().closeAllConnections();
  };
  return { stopNode, startWebNode };
}

function spawnRedis(addr: string, primary: string): ChildProcess {
  const { host, port } = split(addr);
  const dir = join(FOLDER, `redis-${host}-${port}`);
  mkdirSync(dir);
  const file = join(dir, "redis.conf");
  writeFileSync(
    file,
    `bind ${host}
port ${port}
replica-announce-ip ${host}
dir ${dir}
appendonly yes
protected-mode no
repl-diskless-sync-delay 0
${addr === primary ? "" : `replicaof ${primary.replace(":", " ")}`}
`,
  );
  return spawn("redis-server", [file], { stdio: "ignore" });
}

function split(addr: string): { readonly host: string; readonly port: number } {
  const [host = "", port] = addr.split(":");
  return { host, port: Number(port) };
}
