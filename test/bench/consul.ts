/**
 * Measures the agent's Consul API. First: the time from a fault to the response of a waiting blocking query, compared
 * with Consul, which checks the same servers. Second: whether waiting queries delay the agent's checks.
 * Run `npm run build`, then: node --import tsx test/bench/consul.ts [--trials 40] [--tcp 40] [--frozen 15] [--queries 1000]
 * [--seconds 8] [--first 1] [--baseline CHECKOUT] [--json]
 * `--trials` counts the kills with an HTTP check, `--tcp` those with a TCP check, and `--frozen` the freezes. 0 skips a
 * case, and `--seconds 0` the second measurement. The baseline checks the same servers, and takes part only in the
 * first measurement. On a busy machine, `--first 1` gives the agent and the servers of the
 * second measurement real-time priority, which needs root. Needs Consul, which `npm test -- --all` installs.
 */
import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { readStatus } from "../../agent/status.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { freePort } from "../support/free-port.js";
import { startRealConsul } from "../support/real-consul.js";
import { until } from "../support/until.js";
import { BlockingQuery } from "./support/blocking-query.js";
import { startCheckTargets } from "./support/check-targets.js";
import { startWebService } from "./support/faulty-service.js";
import type { FaultyService, ServiceFault } from "./support/faulty-service.js";
import { median, percentile, readComparison, rounded, textTable, THIS_BUILD } from "./support/figures.js";
import { loadAverage, usageOf } from "./support/process-usage.js";
import { startProgram } from "./support/program.js";
import { startBenchTier } from "./support/tier.js";

const { numbers, isJson, builds } = readComparison(process.argv.slice(2), {
  trials: 40,
  tcp: 40,
  frozen: 15,
  queries: 1_000,
  seconds: 8,
  first: 0,
});

type Case = {
  readonly name: string;
  readonly check: "http" | "tcp";
  readonly fault: ServiceFault;
  readonly trials: number;
};
const ALL_CASES: readonly Case[] = [
  { name: "killed, HTTP check", check: "http", fault: "kill", trials: numbers.trials },
  { name: "killed, TCP check", check: "tcp", fault: "kill", trials: numbers.tcp },
  { name: "frozen, HTTP check", check: "http", fault: "stop", trials: numbers.frozen },
];
const CASES = ALL_CASES.filter(({ trials }) => trials > 0);
/** The trials of a case rotate through this many services, so that they do not wait for a recovery. */
const SERVICES_PER_CASE = 4;

/** A short interval keeps the scheduler's jitter, which the server cannot tell from a delay, within 10 ms. */
const TIMED_EVERY_MS = 50;
const TIMED_NODES = 10;
const WAKE_INTERVAL_MS = 1_000;
const OVERLOAD_TIMEOUT_MS = 15_000;

/** One service with two healthy nodes and one that fails, and a waiting query for each build and for Consul. */
type Lane = {
  readonly server: FaultyService;
  readonly ours: readonly BlockingQuery[];
  readonly theirs: BlockingQuery;
};
type Side = { readonly build: string; readonly url: string; readonly overload: () => Promise<number> };
type Closers = (() => unknown)[];

const loads = [loadAverage()];
const detection = CASES.length === 0 ? [] : await withClosers(measureDetection);
const timing = numbers.seconds === 0 ? [] : await withClosers(measureCheckTiming);
loads.push(loadAverage());
report();

async function withClosers<Result>(measure: (closers: Closers) => Promise<Result>): Promise<Result> {
  const closers: Closers = [];
  try {
    return await measure(closers);
  } finally {
    for (const closer of closers.reverse()) await closer();
  }
}

async function measureDetection(closers: Closers) {
  const consul = await startRealConsul();
  closers.push(consul.stop);
  const healthy = await startCheckTargets("http", 2);
  closers.push(() => healthy.program.stop());
  const services: { name: string; of: Case; server: FaultyService }[] = [];
  let yaml = "clusters:\n";
  for (const of of CASES) {
    for (let at = 0; at < SERVICES_PER_CASE; at++) {
      const name = `${of.check}-${of.fault}-${at}`;
      const server = await startWebService();
      closers.push(server.stop);
      services.push({ name, of, server });
      const ports = [server.port, ...healthy.ports];
      // Dozens of faults in a row would count as flapping, and recoveries would be delayed.
      yaml += `  ${name}: {type: tcp, nodes: ${addressList(ports)}, policy: {damping: false},
    health_checks: [{type: ${of.check}, every: 1s, timeout: 1s}]}\n`;
      for (const port of ports) {
        const target =
          of.check === "http" ? { HTTP: `http://127.0.0.1:${port}/` } : { TCP: `127.0.0.1:${port}` };
        const Check = { ...target, Interval: "1s", Timeout: "1s" };
        await consul.put("agent/service/register", { ID: `${name}-${port}`, Name: name, Port: port, Check });
      }
    }
  }
  const sides: Side[] = [];
  for (const build of builds) sides.push(await startClusterduck(yaml, closers, [], build));
  const lanesOf = (wanted: Case): readonly Lane[] =>
    services
      .filter(({ of }) => of === wanted)
      .map(({ name, server }) => ({
        server,
        ours: sides.map(({ url }) => watchService(url, name, closers)),
        theirs: watchService(consul.url, name, closers),
      }));
  await Promise.all(sides.map(({ overload }) => waitOutOverload(overload)));
  const rows = [];
  // One case at a time: the leader delays a decision while another node is suspect, to batch them.
  for (const each of CASES) rows.push(...(await runCase(each, lanesOf(each), sides)));
  return rows;
}

async function runCase({ name, fault, trials }: Case, lanes: readonly Lane[], sides: readonly Side[]) {
  const theirsMs: number[] = [];
  const rows = sides.map(({ build }) => ({ name, build, oursMs: [] as number[], theirsMs, overloadMax: 0 }));
  for (let trial = 0; trial < trials; trial++) {
    const { server, ours, theirs } = lanes[trial % lanes.length] as Lane;
    await Promise.all([...ours, theirs].map((query) => untilPassing(query, 3)));
    // Inject the fault at a random point in the check interval.
    await sleep(100 + Math.random() * 1_000);
    const faultMs = await server.injectFault(fault);
    theirsMs.push(rounded((await untilPassing(theirs, 2)) - faultMs));
    for (const [at, row] of rows.entries()) {
      row.oursMs.push(rounded((await untilPassing(ours[at] as BlockingQuery, 2)) - faultMs));
      row.overloadMax = Math.max(row.overloadMax, await (sides[at] as Side).overload());
    }
    await server.recover(fault);
    const oursMs = rows.map((row) => row.oursMs.at(-1));
    process.stderr.write(`${JSON.stringify({ name, oursMs, theirsMs: theirsMs.at(-1) })}\n`);
  }
  return rows;
}

/** Returns the time of the response that lists `count` nodes. */
async function untilPassing(query: BlockingQuery, count: number): Promise<number> {
  const isListed = (body: string): boolean => (JSON.parse(body) as unknown[]).length === count;
  return until(
    () => query.latest !== null && isListed(query.latest.body) && query.latest.atMs,
    `${count} passing nodes`,
  );
}

async function measureCheckTiming(closers: Closers) {
  const script = fileURLToPath(new URL("./support/timed-service.mjs", import.meta.url));
  const prefix = numbers.first === 1 ? ["chrt", "-r", "10"] : [];
  const [command, ...args] = [...prefix, process.execPath, script, String(TIMED_NODES)];
  const timed = await startProgram({ command, args, readyWhen: null, hasIpc: true });
  closers.push(() => timed.stop());
  const [ports] = (await once(timed.child, "message")) as [readonly number[]];
  const takeGapsMs = async (): Promise<readonly number[]> => {
    timed.child.send("take");
    return ((await once(timed.child, "message")) as [readonly number[]])[0];
  };
  const { url, tier, agent, overload } = await startClusterduck(
    `clusters: {web: {type: tcp, nodes: ${addressList(ports)},
      health_checks: [{type: http, every: ${TIMED_EVERY_MS}ms, fresh_every: 0}]}}`,
    closers,
    prefix,
  );
  const control = createGrpcClient(ControlService, tier.address);
  closers.push(() => control.close());
  const node = { cluster: "web", addr: `127.0.0.1:${ports[0]}` };
  const queries: BlockingQuery[] = [];

  const measure = async (phase: "none" | "connecting" | "waiting" | "woken every second") => {
    const isWaking = phase === "woken every second";
    await waitOutOverload(overload);
    await takeGapsMs();
    const cpuBeforeMs = usageOf(agent.pid).cpuMs;
    const startedMs = performance.now();
    if (phase === "connecting") {
      while (queries.length < numbers.queries) queries.push(watchService(url, "web", closers));
      for (const query of queries) await untilPassing(query, TIMED_NODES);
    }
    const wakesMs: number[] = [];
    let overloadMax = 0;
    while (performance.now() - startedMs < numbers.seconds * 1_000) {
      const pause = sleep(WAKE_INTERVAL_MS);
      if (isWaking) {
        const isDrain = wakesMs.length % 2 === 0;
        const changedMs = performance.now();
        await control.call.setNodeIntent({ node, intent: isDrain ? "drain" : "undrain" });
        await pause;
        let lastMs = 0;
        for (const query of queries)
          lastMs = Math.max(lastMs, await untilPassing(query, TIMED_NODES - Number(isDrain)));
        wakesMs.push(lastMs - changedMs);
      }
      await pause;
      overloadMax = Math.max(overloadMax, await overload());
    }
    const delaysMs = (await takeGapsMs()).map((gapMs) => Math.max(0, gapMs - TIMED_EVERY_MS));
    const elapsedMs = performance.now() - startedMs;
    const { cpuMs, rssMb, privateMb } = usageOf(agent.pid);
    return {
      name: phase === "none" ? phase : `${queries.length} ${phase}`,
      checksPerSecond: rounded((delaysMs.length / elapsedMs) * 1_000, 0),
      delayP99Ms: rounded(percentile(delaysMs, 0.99)),
      delayMaxMs: rounded(percentile(delaysMs, 1)),
      overloadMax,
      cpuPercent: rounded(((cpuMs - cpuBeforeMs) / elapsedMs) * 100, 0),
      rssMb: rounded(rssMb, 0),
      privateMb: rounded(privateMb, 0),
      lastResponseMs: isWaking ? rounded(median(wakesMs), 0) : null,
    };
  };

  return [
    await measure("none"),
    await measure("connecting"),
    await measure("waiting"),
    await measure("woken every second"),
  ];
}

/** Keeps the overload of a start or of an earlier phase out of a measurement. Gives up on a busy machine. */
async function waitOutOverload(overload: () => Promise<number>): Promise<void> {
  const deadlineMs = performance.now() + OVERLOAD_TIMEOUT_MS;
  do await sleep(1_500);
  while ((await overload()) > 0 && performance.now() < deadlineMs);
}

/** Starts a coordinator and an agent, and waits until the agent's Consul API has data. */
async function startClusterduck(
  yaml: string,
  closers: Closers,
  agentPrefix: readonly string[] = [],
  { name: build, checkout } = THIS_BUILD,
) {
  const port = await freePort();
  const tier = await startBenchTier(yaml, { checkout, agentKeys: `, consul_api: ${port}` });
  closers.push(tier.stop);
  const agent = await tier.startAgent(agentPrefix);
  const url = `http://127.0.0.1:${port}`;
  const hasServices = async (): Promise<boolean> => {
    const response = await fetch(`${url}/v1/health/state/passing`);
    return response.ok && ((await response.json()) as unknown[]).length > 0;
  };
  await until(hasServices, "the agent lists the services");
  // Above level 0, the agent checks less often and extends its timeouts: the machine is too busy for this benchmark.
  const overload = async (): Promise<number> =>
    (await readStatus(join(tier.folder, "agent"))).selfDoubt.level;
  return { build, url, tier, agent, overload };
}

function watchService(url: string, name: string, closers: Closers): BlockingQuery {
  const query = new BlockingQuery(`${url}/v1/health/service/${name}?passing`);
  closers.push(() => query.close());
  return query;
}

function addressList(ports: readonly number[]): string {
  return JSON.stringify(ports.map((port) => `127.0.0.1:${port}`));
}

function report(): void {
  if (isJson) {
    process.stdout.write(`${JSON.stringify({ loads, detection, timing }, null, 2)}\n`);
    return;
  }
  const spread = (valuesMs: readonly number[]): string =>
    `${rounded(median(valuesMs), 0)} / ${rounded(percentile(valuesMs, 0.9), 0)}`;
  const detectionTable = textTable(
    ["fault to response, p50 / p90 ms", "build", "trials", "time", "Consul", "ratio of p50", "overload"],
    detection.map(({ name, build, oursMs, theirsMs, overloadMax }) => [
      name,
      build,
      String(oursMs.length),
      spread(oursMs),
      spread(theirsMs),
      (median(oursMs) / median(theirsMs)).toFixed(2),
      String(overloadMax),
    ]),
  );
  const timingTable = textTable(
    [
      "queries",
      "checks/s",
      "delay p99 ms",
      "max ms",
      "overload",
      "CPU %",
      "RSS MB",
      "private MB",
      "last response ms",
    ],
    timing.map((row) => Object.values(row).map((value) => String(value ?? "-"))),
  );
  process.stdout.write(`${detectionTable}\n${timingTable}load before and after ${loads.join(" and ")}\n`);
}
