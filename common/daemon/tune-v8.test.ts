import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { longTest } from "../../test/support/effort.js";

/**
 * Keeps objects alive for a while, as checks do, in a process that counts as busy. Prints the young generation's mean
 * size, because every full collection shrinks it for a moment.
 */
const WORKLOAD = `
  import { getHeapSpaceStatistics } from "node:v8";
  import { tuneV8 } from "./common/daemon/tune-v8.ts";
  const timers = [], kept = [];
  globalThis.setTimeout = (callback) => (timers.push(callback), { unref() {} });
  let user = 0, sum = 0;
  process.cpuUsage = () => ({ user: (user += 5e6), system: 0 });
  performance.eventLoopUtilization = () => ({ utilization: Number(process.argv[2]) });
  tuneV8(process.argv[1]);
  timers.shift()();
  for (let round = 0; round < 1_000; round++) {
    kept[round % 20] = new Array(10_000).fill(round);
    if (round % 50 === 0) kept.push(Array.from({ length: 20_000 }, (_, at) => ({ at })));
    timers.shift()();
    sum += getHeapSpaceStatistics().find((space) => space.space_name === "new_space").space_size;
  }
  console.log(sum / 1_000);`;

function youngBytes(goal: string, loopUtilization: number): number {
  const args = ["--import", "tsx", "--input-type=module", "-e", WORKLOAD, goal, String(loopUtilization)];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
  assert.equal(status, 0, stderr);
  return Number(stdout);
}

longTest(
  "under load, an agent's young generation stays smaller than a coordinator's, unless it is saturated",
  () => {
    const [agent, saturated, coordinator] = [
      youngBytes("memory", 0.4),
      youngBytes("memory", 1),
      youngBytes("speed", 0.4),
    ];

    assert.ok(agent < coordinator && agent < saturated, `${agent}, ${saturated} and ${coordinator} bytes`);
  },
);
