/**
 * What the rolling upgrade runs on: three coordinators with mutual TLS, three hosts with an agent, a web server and Redis
 * servers each, and an agent that manages HAProxy. All of them start with the old programs.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { promisify } from "node:util";

import { atEnd } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import type { RedisServer } from "../support/redis-server.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";
import type { WebServer } from "../support/web-server.js";
import { THIS_CHECKOUT } from "./old-checkout.js";

type Context = Pick<TestContext, "after">;

/** `port` is HAProxy's. The first server starts as the primary. */
export type DeployedRedisCluster = {
  readonly name: string;
  readonly port: number;
  readonly servers: readonly RedisServer[];
};

export type Deployment = {
  readonly tier: CoordinatorTier;
  readonly agentIds: readonly string[];
  readonly web: { readonly port: number; readonly servers: WebServer[] };
  readonly redis: readonly DeployedRedisCluster[];
  /** Runs the duckctl of a checkout and returns its output. @throws Error if it fails. */
  readonly duckctlOf: (checkout: string, ...args: readonly string[]) => Promise<string>;
  /** Stops a coordinator or an agent with SIGTERM. */
  readonly stop: (id: string) => Promise<void>;
  /** Starts it with the programs of this checkout. */
  readonly startUpgraded: (id: string) => Promise<void>;
};

const HOSTS = ["host1", "host2", "host3"];

export async function startDeployment(
  context: Context,
  old: string,
  redisNames: readonly string[],
): Promise<Deployment> {
  const web = { port: await freePort(), servers: await Promise.all(HOSTS.map(() => startWebServer())) };
  atEnd(context, () => Promise.all(web.servers.map((server) => server.stop())));
  const redis: DeployedRedisCluster[] = [];
  for (const name of redisNames) redis.push(await startRedisCluster(context, name));

  const tls = await createTlsTier();
  atEnd(context, () => tls.remove());
  const upgraded = new Set<string>();
  const programs = (id: string): string => (upgraded.has(id) ? THIS_CHECKOUT : old);
  const tier = await startCoordinatorTier(context, { tls, programs, yaml: clustersYaml(web.port, redis) });
  const coordinators = tier.members.map(({ grpc }) => grpc);

  const agents = new Map<string, RunningProgram>();
  const startAgent = async (id: string): Promise<void> => {
    const agent = runProgram(
      "duck-agent",
      ["-c", join(tier.folder, `${id}.yaml`)],
      process.env,
      [],
      programs(id),
    );
    atEnd(context, () => agent.kill());
    agents.set(id, agent);
    await agent.event(({ event }) => event === "stream.connected");
  };
  const addAgent = async (id: string, settings: object): Promise<void> => {
    const agent = {
      id,
      state_dir: id,
      coordinators,
      tls: await tls.issue("agent", id),
      dns: false,
      http: false,
    };
    writeFileSync(join(tier.folder, `${id}.yaml`), JSON.stringify({ agent: { ...agent, ...settings } }));
    await startAgent(id);
  };
  for (const [index, id] of HOSTS.entries()) {
    const nodes = [{ name: "web", ...web }, ...redis].map(({ name, servers }) => ({
      cluster: name,
      addr: servers[index]?.addr,
    }));
    await addAgent(id, { nodes });
  }
  const [path, masterSocket] = [join(tier.folder, "haproxy.cfg"), join(tier.folder, "master.sock")];
  await addAgent("edge", {
    proxies: { edge: { path, stats_socket: "stats.sock", reload: { master: masterSocket } } },
  });
  await until(() => existsSync(path), "the agent writes HAProxy's configuration");
  const haproxy = await startHaproxy({ files: [path], masterSocket });
  atEnd(context, () => haproxy.stop());

  const { ca, cert, key } = await tls.issue("client", "operator");
  const env = { DUCK_SERVER: coordinators.join(), DUCK_CACERT: ca, DUCK_CERT: cert, DUCK_KEY: key };
  return {
    tier,
    agentIds: [...agents.keys()],
    web,
    redis,
    duckctlOf: async (checkout, ...args) =>
      (await promisify(execFile)(process.execPath, [join(checkout, "bin/duckctl.js"), ...args], { env }))
        .stdout,
    stop: async (id) => {
      const program = agents.get(id) ?? tier.of(id).program();
      program.signal("SIGTERM");
      assert.equal(await program.ended, 0, `${id} did not stop cleanly:\n${program.text()}`);
    },
    startUpgraded: (id) => {
      upgraded.add(id);
      return agents.has(id) ? startAgent(id) : tier.of(id).start();
    },
  };
}

async function startRedisCluster(context: Context, name: string): Promise<DeployedRedisCluster> {
  const servers: RedisServer[] = [];
  while (servers.length < HOSTS.length) {
    const role = servers[0] === undefined ? {} : { replicaof: `127.0.0.1 ${servers[0].port}` };
    const server = await startRedis({ config: { "repl-diskless-sync-delay": "0", ...role } });
    atEnd(context, () => server.stop());
    servers.push(server);
  }
  return { name, port: await freePort(), servers };
}

function clustersYaml(webPort: number, redis: readonly DeployedRedisCluster[]): string {
  const check = "{type: info, require_role: primary, every: 1s}";
  return `
clusters:
  web: {type: http, health_checks: [{type: http, url: /health, every: 1s}]}
  static: {type: tcp, nodes: ["127.0.0.1:1"], pass_without_checks: true}
${redis.map(({ name }) => `  ${name}: {type: redis, failover: auto, health_checks: [${check}]}`).join("\n")}
balancers:
  edge:
    type: haproxy
    mode: file
    deliver: agents
    clusters: [web, ${redis.map(({ name }) => name).join(", ")}]
    frontends:
      web: {bind: "127.0.0.1:${webPort}"}
${redis.map(({ name, port }) => `      ${name}: {bind: "127.0.0.1:${port}", role: primary}`).join("\n")}
`;
}
