/**
 * Measures how many agents the coordinators can handle. Emulated agents are added in steps, each with a TLS stream to
 * every coordinator. Next a real agent joins and its servers are stopped, to time how soon its DNS answers change.
 * Finally the leader is killed and restarted, to time the reconnection of all agents.
 * Run `npm run build`, then: node --import tsx test/bench/fleet.ts [--agents 2000] [--heartbeat 1] [--nodes 1] [--every 10]
 * [--members 3] [--workers 1] [--steps 2] [--seconds 10] [--kills 9] [--restarts 5] [--simulated 1] [--json]
 * [--baseline CHECKOUT] [--floor ROUNDS]
 * `--nodes` is per agent, `--every` the report interval in seconds, `--workers` per coordinator. `--kills` counts the
 * stopped servers and `--restarts` the kills of the leader; 0 skips that part. `--simulated 1` allows more agents than
 * this host can connect (support/simulated-agents.ts). Needs two open files per agent.
 * Each build runs with the agent code of its own checkout. Builds run one after the other, because a fleet uses much
 * of the CPU even while it is idle. `--floor` adds the time that bare Node.js needs (support/fleet-floor.ts).
 */
import { fork } from "node:child_process";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createSecureContext } from "node:tls";
import { fileURLToPath } from "node:url";
import { setTimeout as sleep } from "node:timers/promises";

import { KEY_EXCHANGES, readTlsMaterial, tlsServerOptions } from "../../common/tls/material.js";
import { FLEET_TUNING } from "../../coordinator/fleet/fleet.js";
import { buildPatchedPrograms } from "../support/patched-programs.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { freeDnsPort, freePort } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";
import { median, readComparison, rounded, textTable } from "./support/figures.js";
import type { Build } from "./support/figures.js";
import { certificatesLike } from "./support/many-certificates.js";
import type { FleetAgent, FleetAgentsOptions, ConnectionCounts } from "./support/fleet-agent.js";
import { connectBareFleetMs } from "./support/fleet-floor.js";
import { familyOf, loadAverage, usageOf, usageOfAll } from "./support/process-usage.js";
import { simulateAgents } from "./support/simulated-agents.js";

const { numbers, isJson, builds } = readComparison(process.argv.slice(2), {
  agents: 2_000,
  heartbeat: 1,
  nodes: 1,
  every: 10,
  members: 3,
  workers: 1,
  steps: 2,
  seconds: 10,
  kills: 9,
  restarts: 5,
  simulated: 0,
  floor: 0,
});
if (numbers.simulated > 0 && builds.length > 1) throw new Error("--simulated cannot measure a --baseline");
const SIMULATED = fileURLToPath(new URL("support/simulated-agents.ts", import.meta.url));
const TIMEOUT_MS = 300_000;
/** Keeps the work left over from connecting, and up to 25 s of slower heartbeats, out of the steady-state cost. */
const SETTLE_MS = 30_000;
/** After this long on a stream, an agent starts its next backoff from the beginning. */
const BETWEEN_KILLS_MS = 5_000;
const AGENTS_PER_CLUSTER = 100;

const cleanups: (() => Promise<void> | void)[] = [];
/** Each build needs its own: the test helpers register their cleanups once per owner. */
const newOwner = () => ({ after: (cleanup: () => Promise<void> | void) => void cleanups.push(cleanup) });
const emulators: (() => ConnectionCounts)[] = [];
const emulatorPids: number[] = [];
const tls = await createTlsTier();
const certificateOf = await certificatesLike(tls, "host-000000");

try {
  const tables = [];
  for (const build of builds) tables.push(...(await measureBuild(build).finally(stopPrograms)));
  if (numbers.floor > 0) tables.push(printed([await measureFloor()]));
  if (isJson) console.log(JSON.stringify(tables, null, 2));
} finally {
  tls.remove();
}

async function stopPrograms(): Promise<void> {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  emulators.length = 0;
  emulatorPids.length = 0;
}

async function measureBuild(build: Build) {
  const names = Array.from({ length: Math.ceil(numbers.agents / AGENTS_PER_CLUSTER) }, (_, at) => `c${at}`);
  const cluster = (name: string, seconds: number): string =>
    `  ${name}: {type: tcp, health_checks: [{type: tcp, every: ${seconds}s}]}\n`;
  const yaml = `clusters:\n${cluster("web", 1)}${names.map((name) => cluster(name, numbers.every)).join("")}`;
  const fleet = Array.from({ length: numbers.agents }, (_, at) => emulatedAgentOf(at));
  const coordinator = (): string =>
    `, agent_heartbeat: ${numbers.heartbeat}s, stream_workers: ${numbers.workers}`;
  const folder = numbers.simulated > 0 ? await simulatingPrograms() : build.checkout;
  const tier = await startCoordinatorTier(newOwner(), {
    yaml,
    tls,
    coordinator,
    programs: () => folder,
    size: numbers.members,
  });
  await tier.settled();

  const tables = [];
  for (const measure of [
    () => addAgentsInSteps(tier, fleet, build),
    ...(numbers.kills > 0 ? [() => measureRealAgent(tier, build)] : []),
    ...(numbers.restarts > 0 ? [() => measureRestarts(tier)] : []),
  ]) {
    const rows = (await measure()).map((row) => ({ build: build.name, ...row }));
    tables.push(printed(rows));
  }
  return tables;
}

function printed(rows: readonly object[]): readonly object[] {
  const cells = rows.map((row) => Object.values(row).map(String));
  if (!isJson) console.log(textTable(Object.keys(rows[0] ?? {}), cells));
  return rows;
}

async function measureFloor() {
  const options = {
    servers: Math.max(1, numbers.workers),
    serverTls: tlsServerOptions(await readTlsMaterial(await tls.issue("member", "floor"), {})),
    clients: Array.from({ length: numbers.agents }, (_, at) =>
      createSecureContext({ ...emulatedAgentOf(at).tls, ca: [], ecdhCurve: KEY_EXCHANGES }),
    ),
    // A coordinator allows this interval while many agents connect.
    heartbeatMs: Math.max(numbers.heartbeat * 1_000, FLEET_TUNING.heartbeatMaxMs),
  };
  const times = [];
  while (times.length < numbers.floor) times.push(await connectBareFleetMs(options));
  return { build: "bare Node.js", "all connected in s": rounded(median(times) / 1_000) };
}

function simulatingPrograms(): Promise<string> {
  return buildPatchedPrograms(newOwner(), {
    name: "simulated",
    setup: (build) =>
      build.onResolve({ filter: /grpc\/server\.js$/ }, ({ importer }) =>
        importer.endsWith("workers/relay.ts") ? { path: SIMULATED } : undefined,
      ),
  });
}

function emulatedAgentOf(at: number): FleetAgent {
  const [id, host] = [`host-${String(at).padStart(6, "0")}`, `127.1.${at >> 8}.${at & 255}`];
  const cluster = `c${Math.floor(at / AGENTS_PER_CLUSTER)}`;
  const nodes = Array.from({ length: numbers.nodes }, (_, port) => ({
    cluster,
    addr: `${host}:${1 + port}`,
  }));
  return { id, host, nodes, tls: certificateOf(id) };
}

async function addAgentsInSteps(tier: CoordinatorTier, fleet: readonly FleetAgent[], build: Build) {
  const shutdown = new AbortController();
  cleanups.push(() => shutdown.abort());
  const coordinators = tier.members.map(({ grpc }) => grpc);
  const { pid } = (await tier.leader()).program();
  const idle = await costOf([pid]);
  const rows = [];
  for (let agents = 0; emulators.length < numbers.steps;) {
    const more = fleet.slice(agents, Math.ceil((fleet.length * (emulators.length + 1)) / numbers.steps));
    agents += more.length;
    const beganMs = performance.now();
    const order = {
      coordinators,
      agents: more,
      everyMs: numbers.every * 1_000,
      heartbeatMs: numbers.heartbeat * 1_000,
    };
    emulators.push(
      numbers.simulated > 0 ? simulateAgents(order, shutdown.signal) : startEmulator(order, build),
    );
    for (const at of coordinators.keys()) await untilConnected(at, agents);
    const joinMs = performance.now() - beganMs;
    await sleep(SETTLE_MS);
    const [own, all] = await Promise.all([costOf([pid]), costOf(familyOf(pid))]);
    rows.push({
      agents,
      "joined in s": rounded(joinMs / 1_000, 0),
      "leader % CPU": rounded(own.cpuPercent, 0),
      "leader MB": rounded(own.rssMb, 0),
      "leader private MB": rounded(own.privateMb, 0),
      "workers % CPU": rounded(all.cpuPercent - own.cpuPercent, 0),
      "workers MB": rounded(all.rssMb - own.rssMb, 0),
      "workers private MB": rounded(all.privateMb - own.privateMb, 0),
      "CPU µs/s per agent": rounded(((all.cpuPercent - idle.cpuPercent) * 10_000) / agents, 0),
      "KB per agent": rounded(((all.rssMb - idle.rssMb) * 1_024) / agents, 0),
      ...(await overloadSignsOf(tier)),
    });
    process.stderr.write(`${JSON.stringify(rows.at(-1))}\n`);
  }
  return rows;
}

/** The real agent connects last, so it is also the last to receive each update. */
async function measureRealAgent(tier: CoordinatorTier, { checkout }: Build) {
  const servers = await Promise.all(Array.from({ length: 2 * numbers.kills + 1 }, () => startWebServer()));
  for (const server of servers) cleanups.push(() => server.stop());
  const [dns, http] = [await freeDnsPort(), await freePort()].map((port) => `127.0.0.1:${port}`);
  const agent = {
    id: "real",
    state_dir: "agent",
    dns,
    http,
    tls: await tls.issue("agent", "real"),
    coordinators: tier.members.map(({ grpc }) => grpc),
    nodes: servers.map(({ addr }) => ({ cluster: "web", addr })),
  };
  const file = join(tier.folder, "agent.yaml");
  await writeFile(file, JSON.stringify({ agent }));
  const program = runProgram("duck-agent", ["-c", file], process.env, [], checkout);
  cleanups.push(() => program.kill());
  const resolver = new Resolver();
  resolver.setServers([dns ?? ""]);
  const ports = async (): Promise<readonly number[]> =>
    (await resolver.resolveSrv("web.service.duck")).map(({ port }) => port);
  const hasAllServers = async (): Promise<boolean> =>
    (await ports().catch(() => [])).length === servers.length;
  await until(hasAllServers, () => `all servers are found ${program.text()}`, TIMEOUT_MS);
  const { cpuPercent, rssMb } = await costOf([program.pid]);
  const delays = [];
  for (const server of servers.slice(0, numbers.kills)) {
    await server.stop();
    while ((await ports()).includes(server.port)) await sleep(5);
    const goneMs = Date.now();
    const { since } = JSON.parse(await succeed(tier, "nodes", "get", "web", server.addr, "-o", "json")) as {
      readonly since: string;
    };
    delays.push(goneMs - Date.parse(since));
  }
  const usage = { "agent % CPU": rounded(cpuPercent), "agent MB": rounded(rssMb, 0) };
  return [{ ...usage, "decision to DNS, p50 ms": median(delays), "worst ms": Math.max(...delays) }];
}

/** One row per kill, and a last row with the median of each column. */
async function measureRestarts(tier: CoordinatorTier) {
  const rows: Record<string, number>[] = [];
  while (rows.length < numbers.restarts) rows.push(await killLeader(tier));
  const medians = Object.keys(rows[0] ?? {}).map(
    (column) => [column, rounded(median(rows.map((row) => row[column] ?? Number.NaN)))] as const,
  );
  return [
    ...rows.map((row, at) => ({ kill: String(at + 1), ...row })),
    { kill: "median", ...Object.fromEntries(medians) },
  ];
}

async function killLeader(tier: CoordinatorTier) {
  const leader = await tier.leader();
  const at = tier.members.indexOf(leader);
  const agentsBefore = usageOfAll(emulatorPids);
  const killedMs = performance.now();
  await leader.program().kill();
  await untilConnected(at, 0);
  await leader.start();
  await untilConnected(at, numbers.agents);
  const backMs = performance.now() - killedMs;
  const { pid } = leader.program();
  const [own, all] = [usageOf(pid), usageOfAll(familyOf(pid))];
  const agentsCpuMs = usageOfAll(emulatorPids).cpuMs - agentsBefore.cpuMs;
  await sleep(BETWEEN_KILLS_MS);
  const times = {
    "all reconnected in s": rounded(backMs / 1_000),
    "coordinator CPU s": rounded(own.cpuMs / 1_000),
    "workers CPU s": rounded((all.cpuMs - own.cpuMs) / 1_000),
    "agents CPU s": rounded(agentsCpuMs / 1_000),
  };
  return { ...times, ...(await overloadSignsOf(tier)), load: loadAverage() };
}

/** Lost streams and healthy nodes. Without these, overloaded coordinators would appear to perform well. */
async function overloadSignsOf({ members }: CoordinatorTier) {
  const lost = members.flatMap(({ program }) =>
    program().events.filter(({ event }) => event === "agent.lost"),
  );
  const metrics = await (await fetch(`http://${members[0]?.http}/metrics`)).text();
  const healthy = [...metrics.matchAll(/^clusterduck_nodes\{cluster="c\d+",state="healthy"\} (\d+)/gm)];
  return {
    "streams lost": lost.length,
    "healthy nodes": healthy.reduce((sum, [, count]) => sum + Number(count), 0),
  };
}

async function untilConnected(member: number, agents: number): Promise<void> {
  const count = (): number => emulators.reduce((sum, counts) => sum + (counts()[member] ?? 0), 0);
  await until(
    () => count() === agents,
    () => `${agents} agents, not ${count()}`,
    TIMEOUT_MS,
  );
}

async function costOf(pids: readonly number[]) {
  const before = usageOfAll(pids);
  await sleep(numbers.seconds * 1_000);
  const { cpuMs, rssMb, privateMb } = usageOfAll(pids);
  return { cpuPercent: (cpuMs - before.cpuMs) / numbers.seconds / 10, rssMb, privateMb };
}

/** Forks a process that emulates some of the agents. The returned function gives its latest connection counts. */
function startEmulator(order: FleetAgentsOptions, { checkout }: Build): () => ConnectionCounts {
  const child = fork(join(checkout, "test/bench/support/agent-emulator.ts"), [], {
    execArgv: ["--import", "tsx", "--max-semi-space-size=128"],
  });
  if (child.pid !== undefined) emulatorPids.push(child.pid);
  const exited = once(child, "exit");
  let counts: ConnectionCounts = [];
  child.on("message", (latest: ConnectionCounts) => (counts = latest));
  child.send(order);
  cleanups.push(async () => {
    child.kill("SIGKILL");
    await exited;
  });
  return () => counts;
}
