/**
 * Leak test. Three coordinators and two agents manage three Redis servers and one HAProxy under a steady load: Redis
 * fails over, services flap, files are reloaded, the leader changes, and clients reconnect. Nodes, agents, Envoys,
 * tokens, clusters, checks and triggers are added and removed under new names.
 * Run `npm run build`, then: node --import tsx test/bench/soak.ts [--minutes 60] [--round 10] [--days 0] [--restarts 0] [--json]
 * `--round` is the time between rounds of changes, in seconds. `--days 30` makes the programs' clocks jump, so that
 * the run covers a month. `--restarts 1` also restarts the last coordinator, which resets that coordinator's figures.
 * Exits with 1 if a resource has not levelled off (support/footprint.ts), or if a part of the load has stopped working.
 * Needs redis-server and haproxy.
 */
import { createServer } from "node:http";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { fastClock } from "./support/fast-clock.js";
import { readOptions, rounded, textTable } from "./support/figures.js";
import { FleetChurn } from "./support/fleet-churn.js";
import { startFleetTier } from "./support/fleet-tier.js";
import { findLeaks, measureFootprint } from "./support/footprint.js";
import type { Footprint } from "./support/footprint.js";
import { usageOfAll } from "./support/process-usage.js";
import { startRedisChurn } from "./support/redis-churn.js";
import { reconnectingClients } from "./support/reconnecting-clients.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), {
  minutes: 60,
  round: 10,
  days: 0,
  restarts: 0,
});
const SERVICES = 10;
const FLAP_EVERY_MS = 700;
/** Jumps must be infrequent: requests in flight time out, and a process that just stalled suspends its verdicts. */
const JUMP_EVERY_MS = 10_000;
const RECONNECT_EVERY_MS = 2_000;
/** Descriptors are counted after this pause, because up to ten connections of the last round are still open before it. */
const LINGER_MS = 15_000;
const TENTHS = 10;

/** One part of the load. `run` is repeated, and never overlaps itself. */
type Activity = { readonly everyMs: number; readonly run: () => Promise<unknown> };

const cleanups: (() => unknown)[] = [];
const context = { after: (cleanup: () => unknown) => void cleanups.push(cleanup) };
const cleanUp = async (): Promise<void> => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
};
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => void cleanUp().finally(() => process.exit(1)));
process.exitCode = await run().finally(cleanUp);

async function run(): Promise<number> {
  const [durationMs, roundMs] = [numbers.minutes * 60_000, numbers.round * 1_000];
  const byMs = (numbers.days * 86_400_000 * JUMP_EVERY_MS) / durationMs;
  const services = await Promise.all(Array.from({ length: SERVICES }, startService));
  const redis = await startRedisChurn(context);
  const clock = fastClock({ folder: await temporaryFolder(context), everyMs: JUMP_EVERY_MS, byMs });
  const nodes = { web: services.map(({ addr }) => addr), redis: redis.addresses };
  const tier = await startFleetTier(context, { nodes, env: clock.env });
  const churn = new FleetChurn(tier, { hasFastClock: byMs > 0 });
  atEnd(context, () => churn.close());
  process.stderr.write("Filling the audit log and the event history\n");
  await churn.fillHistory(Math.min(1, numbers.minutes / 60));

  let flaps = 0;
  const activities: Readonly<Record<string, Activity>> = {
    "Redis failovers": {
      everyMs: 3 * roundMs,
      run: () => churn.inTurn(() => redis.failOver(tier.coordinators)),
    },
    "rounds of changes": { everyMs: roundMs, run: () => churn.runRound() },
    reloads: { everyMs: 3 * roundMs, run: () => churn.reload() },
    "leader changes": { everyMs: 6 * roundMs, run: () => churn.changeLeader() },
    flaps: { everyMs: FLAP_EVERY_MS, run: async () => services[flaps++ % SERVICES]?.toggle() },
    ...Object.fromEntries(
      Object.entries(reconnectingClients(tier)).map(([name, visit]) => [
        name,
        { everyMs: RECONNECT_EVERY_MS, run: visit },
      ]),
    ),
    ...(numbers.restarts > 0 && { restarts: { everyMs: durationMs / 5, run: () => churn.restartLast() } }),
  };
  const successes = Object.fromEntries(Object.keys(activities).map((name) => [name, 0]));
  const dueMs = new Map<string, number>();
  const seen: Footprint[] = [];
  const counts: Footprint[] = [];
  for (let tenth = 1; tenth <= TENTHS; tenth++) {
    const endMs = performance.now() + durationMs / TENTHS;
    await Promise.all(Object.entries(activities).map(([name, activity]) => repeat(name, activity, endMs)));
    // Without objects in flight, the samples are comparable.
    await churn.removeAll();
    const sample = (): Promise<Footprint> =>
      churn.callWithRetry((control) => measureFootprint(tier, clock, control));
    const loaded = await sample();
    await sleep(LINGER_MS);
    const descriptors = Object.entries(await sample()).filter(([name]) => name.endsWith("descriptors"));
    seen.push({ ...loaded, ...Object.fromEntries(descriptors) });
    counts.push({ ...successes });
    process.stderr.write(`${tenth} of ${TENTHS}: ${JSON.stringify({ ...successes, ...seen.at(-1) })}\n`);
  }

  // An idle installation does not leak either, so the load must have worked until the end.
  const stalled = Object.keys(activities).filter((name) => counts.at(-4)?.[name] === successes[name]);
  const problems = [
    ...findLeaks(seen),
    ...stalled.map((name) => `${name}: none succeeded in the last three tenths`),
  ];
  const cpuSeconds = usageOfAll(tier.daemons().map(({ pid }) => pid)).cpuMs / 1_000;
  if (isJson) {
    const failures = Object.fromEntries(churn.failures);
    const summary = { ...numbers, node: process.version, cpuSeconds, successes, failures, problems, seen };
    console.log(JSON.stringify(summary, null, 2));
  } else {
    console.log(tableOf(seen.map((sample, at) => ({ ...counts[at], ...sample }))));
    console.log(`Node ${process.version}. The daemons used ${rounded(cpuSeconds, 0)} s of CPU time.`);
    for (const [message, count] of churn.failures) console.log(`failed ${count} times: ${message}`);
    for (const message of problems) console.log(`PROBLEM: ${message}`);
  }
  return problems.length > 0 ? 1 : 0;

  async function repeat(name: string, activity: Activity, endMs: number): Promise<void> {
    for (let atMs = dueMs.get(name) ?? 0; atMs < endMs; dueMs.set(name, atMs)) {
      await sleep(Math.max(0, atMs - performance.now()));
      const beganMs = performance.now();
      if ((await churn.countFailure(activity.run())) !== null) successes[name] = (successes[name] ?? 0) + 1;
      atMs = Math.max(beganMs + activity.everyMs, performance.now());
    }
  }
}

function tableOf(samples: readonly Footprint[]): string {
  const rows = Object.keys(samples.at(-1) ?? {}).map((name) => [
    name,
    ...samples.map((sample) => String(rounded(sample[name] ?? 0))),
  ]);
  return textTable(["after tenth", ...samples.map((_, at) => String(at + 1))], rows);
}

/** Starts a web server that can be toggled between the statuses 200 and 500. */
async function startService(): Promise<{ readonly addr: string; readonly toggle: () => void }> {
  let isHealthy = true;
  const server: Server = createServer((_request, response) =>
    response.writeHead(isHealthy ? 200 : 500).end(),
  );
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  atEnd(context, () => server.close().closeAllConnections());
  return {
    addr: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    toggle: () => void (isHealthy = !isHealthy),
  };
}
