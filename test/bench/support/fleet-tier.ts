/** The installation of the soak test: three coordinators, an agent that checks the nodes, and one that manages HAProxy. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd } from "../../support/at-end.js";
import { startCoordinatorTier } from "../../support/coordinator-tier.js";
import type { CoordinatorTier } from "../../support/coordinator-tier.js";
import { freeDnsPort, freePort, freePorts } from "../../support/free-port.js";
import { startHaproxy } from "../../support/haproxy.js";
import type { HaproxyServer } from "../../support/haproxy.js";
import { runProgram } from "../../support/program.js";
import type { RunningProgram } from "../../support/program.js";
import { until } from "../../support/until.js";

export const REDIS_CLUSTER = "cache";

export type FleetTier = {
  readonly coordinators: CoordinatorTier;
  readonly daemons: () => readonly Daemon[];
  readonly haproxy: HaproxyServer;
  readonly ports: Ports;
  /** The configuration for one round. Names contain the round number, so each round replaces the previous objects. */
  readonly yamlOf: (round: number) => string;
  /** Edits the file of every daemon, and resolves when all have reloaded it. */
  readonly reload: () => Promise<void>;
};

/** `folder` holds everything that the daemon stores. */
type Daemon = RunningProgram & { readonly id: string; readonly file: string; readonly folder: string };
type Nodes = { readonly web: readonly string[]; readonly redis: readonly string[] };
type Ports = {
  /** Nothing listens on it. */
  readonly unused: number;
  readonly webProxy: number;
  readonly redisProxy: number;
  /** Of the coordinators, then of the agents. */
  readonly sentinels: readonly number[];
  /** The agents' HTTP service discovery. */
  readonly discovery: readonly number[];
};

/** Each configuration has this many newly named clusters, load balancers and triggers. */
const NEW_NAMES = 3;
/** The flaps of the other services only fill the history of decisions, and need no render or trigger run. */
const ROUTED_SERVICES = 2;
/** Every file contains this tag or label, which a reload changes. */
const REVISION = /revision-\d+/g;
/** With the default of 10,000, the log would grow and shrink too slowly for the run to show a level. */
const SNAPSHOT_ENTRIES = 1_000;

/** `env` is added to the environment of the daemons. */
export async function startFleetTier(
  context: Pick<TestContext, "after">,
  { nodes, env }: { readonly nodes: Nodes; readonly env: Readonly<Record<string, string>> },
): Promise<FleetTier> {
  const environment = { ...process.env, ...env };
  const ports: Ports = {
    unused: await freePort(),
    webProxy: await freePort(),
    redisProxy: await freePort(),
    sentinels: await freePorts(5),
    discovery: await freePorts(2),
  };
  let revision = 0;
  const yamlOf = (round: number): string => fleetYaml(nodes, ports, { round, revision });
  const coordinators = await startCoordinatorTier(context, {
    yaml: yamlOf(0),
    env: () => environment,
    coordinator: (id) =>
      `, snapshot_entries: ${SNAPSHOT_ENTRIES}, sentinel: {listen: ${ports.sentinels[Number(id.slice(1)) - 1]}}`,
  });
  await coordinators.settled();

  const { folder, members } = coordinators;
  const [path, master] = [join(folder, "edge", "haproxy.cfg"), join(folder, "m.sock")];
  const proxies = { edge: { path, reload: { master }, stats_socket: join(folder, "s.sock") } };
  const agents: Daemon[] = [];
  // The agent with the lowest ID checks the nodes on loopback, and fences Redis.
  for (const [at, [id, more]] of Object.entries({ checker: {}, edge: { proxies } }).entries()) {
    const [file, stateDir] = [join(folder, `${id}.yaml`), join(folder, id)];
    const agent = {
      id,
      state_dir: stateDir,
      coordinators: members.map(({ grpc }) => grpc),
      labels: { file: "revision-0" },
      dns: await freeDnsPort(),
      http: ports.discovery[at],
      sentinel: ports.sentinels[members.length + at],
      ...more,
    };
    writeFileSync(file, JSON.stringify({ agent }));
    const program = runProgram("duck-agent", ["-c", file], environment);
    atEnd(context, () => program.kill());
    await program.event(({ event }) => event === "agent.started");
    agents.push({ ...program, id, file, folder: stateDir });
  }
  await until(() => existsSync(path), "HAProxy's file");
  const haproxy = await startHaproxy({ files: [path], masterSocket: master });
  atEnd(context, () => haproxy.stop());

  const daemons = (): readonly Daemon[] => [
    ...members.map((member) => ({ ...member, ...member.program() })),
    ...agents,
  ];
  const reload = async (): Promise<void> => {
    revision++;
    await Promise.all(daemons().map((daemon) => reloadDaemon(daemon, revision)));
  };
  return { coordinators, daemons, haproxy, ports, yamlOf, reload };
}

/** Retries, because a coordinator that has missed one revision would report a conflict for all later ones. */
async function reloadDaemon(daemon: Daemon, revision: number): Promise<void> {
  const { id, file } = daemon;
  writeFileSync(file, readFileSync(file, "utf8").replaceAll(REVISION, `revision-${revision}`));
  let error: unknown;
  await until(
    async () => (error = await reloadError(daemon)) === null,
    () => `${id} reloads its file: ${JSON.stringify(error)}`,
  );
}

async function reloadError({ id, events, signal }: Daemon): Promise<unknown> {
  const before = events.length;
  signal("SIGHUP");
  const { event, error } = await until(
    () => events.slice(before).find((line) => /^config\.reload(ed|_failed)$/.test(line.event)) ?? null,
    `${id} reloads its file`,
  );
  return event === "config.reloaded" ? null : error;
}

function fleetYaml(
  nodes: Nodes,
  ports: Ports,
  { round, revision }: { readonly round: number; readonly revision: number },
): string {
  const names = Array.from({ length: NEW_NAMES }, (_, at) => `${round}-${at}`);
  const shop = Array.from({ length: 10 }, (_, at) => `127.0.${round % 256}.${at + 1}:${ports.unused}`);
  const failing = { type: "shell", commands: "printf %2000s x; exit 1" };
  const slow = { type: "shell", commands: "sleep 2" };
  const unchecked = { type: "http", pass_without_checks: true };
  const envoy = { type: "envoy", bind: "127.0.0.1:1" };
  const byName = (prefix: string, make: (name: string) => object): object =>
    Object.fromEntries(names.map((name) => [`${prefix}-${name}`, make(name)]));
  const sections = {
    clusters: {
      web: {
        type: "http",
        nodes: nodes.web.slice(0, ROUTED_SERVICES),
        health_checks: [
          { name: `look-${round}`, type: "http", url: "/", every: "1s", timeout: "1s", fall: 1, rise: 1 },
        ],
        policy: { damping: false },
        triggers: [
          ...names.map((name) => ({ name: `failing-${name}`, on: "state", throttle: "5s", do: failing })),
          { name: "slow", on: "active", do: slow },
        ],
      },
      [REDIS_CLUSTER]: {
        type: "redis",
        failover: "auto",
        nodes: nodes.redis,
        tags: [`revision-${revision}`],
        health_checks: [{ type: "info", require_role: "primary", every: "1s" }],
        policy: { damping: false },
      },
      hosts: { type: "tcp", agents: "*", health_checks: [{ type: "tcp", every: "1s", timeout: "1s" }] },
      containers: { ...unchecked, nodes: [`127.0.0.1:${ports.unused}`] },
      // Changes are cheap here, because nothing is rendered.
      unbalanced: unchecked,
      flapping: {
        type: "http",
        nodes: nodes.web.slice(ROUTED_SERVICES),
        health_checks: [{ type: "http", url: "/", every: "2s", fall: 1, rise: 1 }],
        policy: { damping: false },
      },
      ...byName("shop", () => ({ ...unchecked, nodes: shop })),
    },
    balancers: {
      edge: {
        type: "haproxy",
        mode: "file",
        deliver: "agents",
        clusters: ["web", "containers", REDIS_CLUSTER],
        frontends: {
          web: { cluster: "web", bind: `127.0.0.1:${ports.webProxy}` },
          writes: { cluster: REDIS_CLUSTER, role: "primary", bind: `127.0.0.1:${ports.redisProxy}` },
        },
        algorithm: round % 2 === 0 ? "roundrobin" : "leastconn",
      },
      mesh: { ...envoy, clusters: ["containers"] },
      ...byName("mesh", (name) => ({ ...envoy, clusters: [`shop-${name}`] })),
    },
  };
  return Object.entries(sections)
    .map(([name, section]) => `${name}: ${JSON.stringify(section)}\n`)
    .join("");
}
