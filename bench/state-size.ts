/**
 * What one coordinator needs for a large state: from its start with a new configuration until it answers, its memory, the
 * snapshot, and a start with all of it. `turns.ts` tells how long its event loop stands still when much of it fails at once.
 * Run: node --import tsx bench/state-size.ts [--nodes 100000] [--json]; a tenth of it is measured, too.
 * The programs come from dist/: `npm run build` first.
 */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { runDuckctl } from "../test/support/duckctl.js";
import { readOptions, rounded, textTable } from "./support/figures.js";
import { loadAverage, usageOf } from "./support/process-usage.js";
import { startOurs } from "./support/program.js";
import { startTier } from "./support/tier.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { nodes: 100_000 });
const PER_CLUSTER = 1_000;
const QUIET_MS = 10_000;
const MIB = 1_024 * 1_024;

const rows = [];
for (const share of [0.1, 1]) rows.push(await measure(Math.ceil(numbers.nodes * share)));
if (isJson) console.log(JSON.stringify(rows, null, 2));
else {
  const cells = rows.map((row) => Object.values(row).map(String));
  console.log(textTable(Object.keys(rows[0] ?? {}), cells));
}

async function measure(nodes: number) {
  const beganMs = performance.now();
  const tier = await startTier(`clusters:\n${clustersOf(nodes)}`);
  try {
    const startMs = performance.now() - beganMs;
    const timed = async (...args: readonly string[]): Promise<number> => {
      const askedMs = performance.now();
      const { code, err } = await runDuckctl([...args, "--timeout", "5m"], {
        env: { DUCK_SERVER: tier.address },
      });
      if (code !== 0) throw new Error(err);
      return performance.now() - askedMs;
    };
    await sleep(QUIET_MS);
    const before = usageOf(tier.coordinator.pid);
    await sleep(QUIET_MS);
    const { cpuMs, rssMb } = usageOf(tier.coordinator.pid);
    const statusMs = await timed("status");
    const changeMs = await timed("nodes", "disable", "c0", addrOf(0));
    const file = join(tier.folder, "snapshot");
    const savedMs = await timed("snapshot", "save", file);
    const { size } = await stat(file);
    await tier.coordinator.stop();
    const againMs = performance.now();
    const again = await startOurs("duck-coordinator", tier.configFile);
    const restartMs = performance.now() - againMs;
    await again.stop();
    return {
      nodes,
      "first start s": rounded(startMs / 1_000, 1),
      "memory MB": rounded(rssMb, 0),
      "quiet % CPU": rounded((100 * (cpuMs - before.cpuMs)) / QUIET_MS, 0),
      "status ms": rounded(statusMs, 0),
      "a change ms": rounded(changeMs, 0),
      "snapshot MB": rounded(size / MIB, 1),
      "saved in s": rounded(savedMs / 1_000, 1),
      "restart s": rounded(restartMs / 1_000, 1),
      load: loadAverage(),
    };
  } finally {
    await tier.stop();
  }
}

function clustersOf(nodes: number): string {
  const names = Array.from({ length: Math.ceil(nodes / PER_CLUSTER) }, (_, at) => at);
  return names
    .map((cluster) => {
      const from = cluster * PER_CLUSTER;
      const addrs = Array.from({ length: Math.min(PER_CLUSTER, nodes - from) }, (_, at) => addrOf(from + at));
      return `  c${cluster}: {type: http, pass_without_checks: true, nodes: ${JSON.stringify(addrs)}}\n`;
    })
    .join("");
}

function addrOf(node: number): string {
  return `10.${node >> 16}.${(node >> 8) & 255}.${node & 255}:80`;
}
