/**
 * Measures the time from killing a Redis server until a subscriber of a surviving coordinator sees the decision. Every
 * second trial kills the leader of the coordinators at the same moment.
 * Run `npm run build`, then: node --import tsx test/bench/leader-loss.ts [--trials 20] [--json]. Needs redis-server.
 */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier, TierProcess } from "../support/coordinator-tier.js";
import { runProgram } from "../support/program.js";
import { EventLog } from "./support/event-log.js";
import { startRedisService } from "./support/faulty-service.js";
import type { FaultyService } from "./support/faulty-service.js";
import { percentile, readOptions, rounded, textTable } from "./support/figures.js";
import { loadAverage } from "./support/process-usage.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { trials: 20 });
const FAULTS = ["Redis alone", "Redis and the leader"] as const;
type Fault = (typeof FAULTS)[number];
/** A decision that does not arrive within this time counts as missed. */
const DECISION_TIMEOUT_MS = 20_000;
/** The fault is injected at a random point in this interval. */
const CHECK_EVERY_MS = 1_000;

const cleanups: (() => Promise<void> | void)[] = [];
const owner = { after: (cleanup: () => Promise<void> | void) => void cleanups.push(cleanup) };
const loads = [loadAverage()];
try {
  const services = [await startRedisService(), await startRedisService(), await startRedisService()];
  for (const service of services) cleanups.push(() => service.stop());
  const nodes = services.map(({ port }) => `"127.0.0.1:${port}"`).join(", ");
  const tier = await startCoordinatorTier(owner, {
    yaml: `clusters:
  cache:
    type: redis
    nodes: [${nodes}]
    health_checks: [{type: basic, every: ${CHECK_EVERY_MS}ms, timeout: 1s, commands: [[PING]]}]
    policy: {damping: false}`,
  });
  await startAgent(tier);
  const delaysMs = new Map<Fault, (number | null)[]>(FAULTS.map((fault) => [fault, []]));
  for (let trial = 0; trial < numbers.trials; trial++) {
    for (const fault of FAULTS) {
      const service = services[trial % services.length];
      if (service !== undefined) delaysMs.get(fault)?.push(await timeDecision(tier, service, fault));
    }
  }
  loads.push(loadAverage());
  report(delaysMs);
} finally {
  for (const cleanup of cleanups.reverse()) await cleanup();
}

/** Returns the milliseconds to the decision, or null on timeout. Restarts the killed processes before it returns. */
async function timeDecision(
  tier: CoordinatorTier,
  service: FaultyService,
  fault: Fault,
): Promise<number | null> {
  await untilAllHealthy(tier);
  const leader = await tier.leader();
  const others = tier.members.filter((member) => member !== leader);
  const logs = others.map(({ grpc }) => new EventLog(grpc));
  await sleep(Math.random() * CHECK_EVERY_MS);
  const isWithLeader = fault === "Redis and the leader";
  const [brokenAtMs] = await Promise.all([
    service.injectFault("kill"),
    isWithLeader ? leader.program().kill() : Promise.resolve(),
  ]);
  const decidedAtMs = await firstDecisionAtMs(logs, service.port, brokenAtMs);
  for (const log of logs) log.close();
  if (isWithLeader) await leader.start();
  await service.recover("kill");
  return decidedAtMs === null ? null : decidedAtMs - brokenAtMs;
}

async function firstDecisionAtMs(
  logs: readonly EventLog[],
  port: number,
  sinceMs: number,
): Promise<number | null> {
  const deadlineMs = sinceMs + DECISION_TIMEOUT_MS;
  while (performance.now() < deadlineMs) {
    const seen = logs.flatMap(
      (log) =>
        log.first(sinceMs, ({ type, addr, to }) => {
          return type === "state" && addr === `127.0.0.1:${port}` && to === "down";
        }) ?? [],
    );
    if (seen.length > 0) return Math.min(...seen.map(({ atMs }) => atMs));
    await sleep(2);
  }
  return null;
}

/** Waits until every coordinator responds and reports every Redis server as healthy. */
async function untilAllHealthy(tier: CoordinatorTier): Promise<void> {
  const reportsAllHealthy = async ({ id }: TierProcess): Promise<boolean> => {
    const { code, out } = await tier.ask(id, "nodes", "list", "cache", "-o", "json");
    const rows = code === 0 ? (JSON.parse(out) as { readonly state: string }[]) : [];
    return rows.length > 0 && rows.every(({ state }) => state === "healthy");
  };
  await eventually("every Redis healthy for every coordinator", async () => {
    const answers = await Promise.all(tier.members.map(reportsAllHealthy));
    return answers.every((isHealthy) => isHealthy);
  });
}

async function startAgent(tier: CoordinatorTier): Promise<void> {
  const file = join(tier.folder, "agent.yaml");
  const coordinators = tier.members.map(({ grpc }) => `"${grpc}"`).join(", ");
  await writeFile(file, `agent: {id: a1, state_dir: agent, coordinators: [${coordinators}]}\n`);
  const program = runProgram("duck-agent", ["-c", file]);
  cleanups.push(() => program.kill());
}

function report(delaysMs: ReadonlyMap<Fault, readonly (number | null)[]>): void {
  if (isJson) {
    process.stdout.write(`${JSON.stringify({ loads, cuts: Object.fromEntries(delaysMs) }, null, 2)}\n`);
    return;
  }
  process.stdout.write(`Load average ${loads.join(" to ")}\n`);
  const rows = [...delaysMs].map(([fault, all]) => {
    const measured = all.filter((value) => value !== null);
    return [
      fault,
      String(all.length),
      String(all.length - measured.length),
      ...[0.5, 0.9, 1].map((share) => String(rounded(percentile(measured, share)))),
    ];
  });
  process.stdout.write(
    textTable(
      ["Killed with SIGKILL → committed decision, ms", "trials", "missed", "p50", "p90", "worst"],
      rows,
    ),
  );
}
