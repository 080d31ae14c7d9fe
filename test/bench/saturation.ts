/**
 * Keeps every core busy while a Redis cluster with one replica down takes writes. Exits with 1 if a write is refused or
 * lost, a connection is closed, or the primary changes. Needs root, redis-server and haproxy.
 *
 *     node --import tsx test/bench/saturation.ts [--seconds 600] [--burners CORES] [--down-after 5000] [--json]
 */
import { spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import { setTimeout as delay } from "node:timers/promises";

import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { atEnd, withCleanup } from "../support/at-end.js";
import { watchCpuLoad } from "./support/cpu-load.js";
import { harmsOf } from "./support/failover-report.js";
import { readOptions, textTable } from "./support/figures.js";
import { startClients } from "./support/redis-clients.js";
import { startClusterduckSide } from "./support/redis-sides.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), {
  seconds: 600,
  burners: availableParallelism(),
  "down-after": CONFIG_DEFAULTS.failover.downAfterMs,
});
const { seconds, burners, "down-after": downAfterMs } = numbers;
if (seconds <= 0) throw new Error(`--seconds is ${seconds}: expected a number above 0`);
if (!Number.isInteger(burners) || burners < 0)
  throw new Error(`--burners is ${burners}: expected a whole number from 0`);

await withCleanup(async (context) => {
  const side = await startClusterduckSide(context, downAfterMs);
  await side.loseReplica();
  const clients = await startClients(context, side);
  clients.begin();
  const cpuPercent = watchCpuLoad();
  for (let count = 0; count < burners; count++) {
    // The loop has its own deadline, so that it also ends when this process is killed.
    const loop = `for (const end = Date.now() + ${seconds * 1_000}; Date.now() < end; );`;
    const burner = spawn(process.execPath, ["-e", loop], { stdio: "ignore" });
    atEnd(context, () => burner.kill("SIGKILL"));
  }
  await delay(seconds * 1_000);

  const load = { seconds, burners, cpuPercent: cpuPercent() };
  const sample = await clients.finish();
  const { refusedWrites, closedConnections, failovers, lostWrites } = sample;
  const longestPauseMs = Math.round(Math.max(sample.ioredisMs, sample.haproxyMs));
  const figures = { ...load, refusedWrites, closedConnections, failovers, lostWrites, longestPauseMs };
  process.stdout.write(
    isJson
      ? `${JSON.stringify(figures)}\n`
      : textTable(Object.keys(figures), [Object.values(figures).map(String)]),
  );
  if (harmsOf(sample) !== 0) process.exitCode = 1;
});
