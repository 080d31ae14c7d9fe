/**
 * A month of a busy fleet in an hour: whatever comes and goes leaves nothing behind for good. Three coordinators, an agent
 * and a HAProxy, as real programs whose clocks leap; services that flap, and nodes, agents, Envoys, tokens, followers,
 * clusters, checks and triggers under ever new names; leaders change, and one coordinator is restarted again and again.
 * Run: node --import tsx bench/soak.ts [--minutes 60] [--days 30] [--json]; a short form: --minutes 3.
 * Exit code 1: something stays larger at the end than it was after the first tenth, by more than its margin (support/footprint.ts).
 * The programs come from dist/: `npm run build` first. Needs haproxy.
 */
import { createServer } from "node:http";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { atEnd, temporaryFolder } from "../test/support/at-end.js";
import { freePort } from "../test/support/free-port.js";
import { fastClock } from "./support/fast-clock.js";
import { readOptions, rounded, textTable } from "./support/figures.js";
import { FleetLife } from "./support/fleet-life.js";
import { fleetYaml, startFleetTier } from "./support/fleet-tier.js";
import { growth, measure } from "./support/footprint.js";
import type { Footprint } from "./support/footprint.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { minutes: 60, days: 30 });
const SERVICES = 10;
const FLAP_EVERY_MS = 700;
/** What is on its way while time leaps comes too late; and whoever has just stood still judges nobody. */
const LEAP_EVERY_MS = 10_000;
const ROUND_MIN_MS = 2_000;
/** So many rounds are under way at one time: most of what they do is waiting. */
const LIVES = 4;
/** Rounds. */
const LEADER_CHANGES_EVERY = 5;
const TENTHS = 10;

const endings: (() => unknown)[] = [];
const context = { after: (ending: () => unknown) => void endings.push(ending) };
const end = async (): Promise<void> => {
  for (const ending of endings.splice(0)) await ending();
};
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => void end().finally(() => process.exit(1)));
process.exitCode = await run().finally(end);

async function run(): Promise<number> {
  const durationMs = numbers.minutes * 60_000;
  const byMs = (numbers.days * 86_400_000 * LEAP_EVERY_MS) / durationMs;
  const services = await Promise.all(Array.from({ length: SERVICES }, startService));
  const port = await freePort();
  const yamlOf = (round: number): string =>
    fleetYaml(
      services.map(({ addr }) => addr),
      port,
      round,
    );
  const clock = fastClock({ folder: await temporaryFolder(context), everyMs: LEAP_EVERY_MS, byMs });
  const tier = await startFleetTier(context, { yaml: yamlOf(0), env: clock.env });
  const life = new FleetLife(tier.coordinators, yamlOf);
  atEnd(context, () => life.close());
  await life.fillHistory();
  let flaps = 0;
  const flapping = setInterval(() => services[flaps++ % SERVICES]?.turn(), FLAP_EVERY_MS);
  atEnd(context, () => clearInterval(flapping));

  const startMs = performance.now();
  const seen: Footprint[] = [];
  for (let tenth = 1; tenth <= TENTHS; tenth++) {
    const lives = Array.from({ length: LIVES }, () => liveUntil(startMs + (durationMs * tenth) / TENTHS));
    await Promise.all([...lives, tenth % 2 === 1 ? restartLast() : null]);
    await life.rest();
    seen.push(await life.ask((control) => measure(tier, clock, control)));
    const days = rounded((numbers.days * tenth) / TENTHS);
    process.stderr.write(
      `day ${days}: ${life.round} rounds, ${flaps} flaps, ${JSON.stringify(seen.at(-1))}\n`,
    );
  }
  const grown = growth(seen);
  const summary = {
    ...numbers,
    rounds: life.round,
    flaps,
    failures: Object.fromEntries(life.failures),
    grown,
  };
  if (isJson) console.log(JSON.stringify({ ...summary, seen }, null, 2));
  else {
    const header = ["after tenth", ...seen.map((_, at) => String(at + 1))];
    const rows = Object.keys(seen[0] ?? {}).map((name) => [
      name,
      ...seen.map((each) => String(rounded(each[name] ?? 0))),
    ]);
    console.log(`${textTable(header, rows)}\n${life.round} rounds, ${flaps} flaps`);
    for (const [words, count] of life.failures) console.log(`failed ${count} times: ${words}`);
    for (const words of grown) console.log(`GROWN: ${words}`);
  }
  return grown.length > 0 ? 1 : 0;

  async function liveUntil(endMs: number): Promise<void> {
    do {
      await Promise.all([life.live(), sleep(ROUND_MIN_MS)]);
      if (life.round % LEADER_CHANGES_EVERY === 0)
        await life.ask((control) => control.transferLeadership({})).catch(() => undefined);
    } while (performance.now() < endMs);
  }

  /** The others stay for the whole month. */
  async function restartLast(): Promise<void> {
    const member = tier.coordinators.members.at(-1);
    member?.program().signal("SIGTERM");
    await member?.program().ended;
    await member?.start();
  }
}

/** A web server that is well, until it is not. */
async function startService(): Promise<{ readonly addr: string; readonly turn: () => void }> {
  let isWell = true;
  const server: Server = createServer((_request, response) => response.writeHead(isWell ? 200 : 500).end());
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  atEnd(context, () => server.close().closeAllConnections());
  return {
    addr: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    turn: () => void (isWell = !isWell),
  };
}
