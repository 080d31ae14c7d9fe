/**
 * Leak test: simulates a month of a busy fleet in an hour. Three coordinators and an agent with HAProxy run with
 * accelerated clocks. Services flap; nodes, agents, Envoys, tokens, event subscribers, clusters, checks and triggers
 * are added and removed under new names; the leader changes, and one coordinator restarts repeatedly.
 * Run `npm run build`, then: node --import tsx test/bench/soak.ts [--minutes 60] [--days 30] [--json]. Needs haproxy.
 * Exits with 1 if a resource grew by more than its margin (support/footprint.ts) after the first tenth of the run.
 */
import { createServer } from "node:http";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { freePort } from "../support/free-port.js";
import { fastClock } from "./support/fast-clock.js";
import { readOptions, rounded, textTable } from "./support/figures.js";
import { FleetChurn } from "./support/fleet-churn.js";
import { fleetYaml, startFleetTier } from "./support/fleet-tier.js";
import { findLeaks, measureFootprint } from "./support/footprint.js";
import type { Footprint } from "./support/footprint.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { minutes: 60, days: 30 });
const SERVICES = 10;
const FLAP_EVERY_MS = 700;
/** Jumps must be infrequent: requests in flight time out, and a process that just stalled suspends its verdicts. */
const JUMP_EVERY_MS = 10_000;
const ROUND_MIN_MS = 2_000;
/** Rounds overlap because they spend most of their time waiting. */
const CONCURRENT_ROUNDS = 4;
const ROUNDS_PER_LEADER = 5;
const TENTHS = 10;

const cleanups: (() => unknown)[] = [];
const context = { after: (cleanup: () => unknown) => void cleanups.push(cleanup) };
const cleanUp = async (): Promise<void> => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
};
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => void cleanUp().finally(() => process.exit(1)));
process.exitCode = await run().finally(cleanUp);

async function run(): Promise<number> {
  const durationMs = numbers.minutes * 60_000;
  const byMs = (numbers.days * 86_400_000 * JUMP_EVERY_MS) / durationMs;
  const services = await Promise.all(Array.from({ length: SERVICES }, startService));
  const port = await freePort();
  const yamlOf = (round: number): string =>
    fleetYaml(
      services.map(({ addr }) => addr),
      port,
      round,
    );
  const clock = fastClock({ folder: await temporaryFolder(context), everyMs: JUMP_EVERY_MS, byMs });
  const tier = await startFleetTier(context, { yaml: yamlOf(0), env: clock.env });
  const churn = new FleetChurn(tier.coordinators, yamlOf);
  atEnd(context, () => churn.close());
  await churn.fillHistory();
  let flaps = 0;
  const flapping = setInterval(() => services[flaps++ % SERVICES]?.toggle(), FLAP_EVERY_MS);
  atEnd(context, () => clearInterval(flapping));

  const startMs = performance.now();
  const seen: Footprint[] = [];
  for (let tenth = 1; tenth <= TENTHS; tenth++) {
    const loops = Array.from({ length: CONCURRENT_ROUNDS }, () =>
      churnUntil(startMs + (durationMs * tenth) / TENTHS),
    );
    await Promise.all([...loops, tenth % 2 === 1 ? restartLast() : null]);
    await churn.removeAll();
    seen.push(await churn.callWithRetry((control) => measureFootprint(tier, clock, control)));
    const days = rounded((numbers.days * tenth) / TENTHS);
    process.stderr.write(
      `day ${days}: ${churn.round} rounds, ${flaps} flaps, ${JSON.stringify(seen.at(-1))}\n`,
    );
  }
  const grown = findLeaks(seen);
  const summary = {
    ...numbers,
    rounds: churn.round,
    flaps,
    failures: Object.fromEntries(churn.failures),
    grown,
  };
  if (isJson) console.log(JSON.stringify({ ...summary, seen }, null, 2));
  else {
    const header = ["after tenth", ...seen.map((_, at) => String(at + 1))];
    const rows = Object.keys(seen[0] ?? {}).map((name) => [
      name,
      ...seen.map((each) => String(rounded(each[name] ?? 0))),
    ]);
    console.log(`${textTable(header, rows)}\n${churn.round} rounds, ${flaps} flaps`);
    for (const [message, count] of churn.failures) console.log(`failed ${count} times: ${message}`);
    for (const message of grown) console.log(`GROWN: ${message}`);
  }
  return grown.length > 0 ? 1 : 0;

  async function churnUntil(endMs: number): Promise<void> {
    do {
      await Promise.all([churn.runRound(), sleep(ROUND_MIN_MS)]);
      if (churn.round % ROUNDS_PER_LEADER === 0)
        await churn.callWithRetry((control) => control.transferLeadership({})).catch(() => undefined);
    } while (performance.now() < endMs);
  }

  /** Only the last coordinator restarts, so that leaks can accumulate in the others. */
  async function restartLast(): Promise<void> {
    const member = tier.coordinators.members.at(-1);
    member?.program().signal("SIGTERM");
    await member?.program().ended;
    await member?.start();
  }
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
