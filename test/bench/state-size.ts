/**
 * Measures one coordinator with a large state: first start, memory, snapshot and restart. It runs with a tenth of
 * `--nodes`, then with all. For event loop stalls when many nodes fail, see turns.ts.
 * Run `npm run build`, then: node --import tsx test/bench/state-size.ts [--nodes 100000] [--json]
 */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { runDuckctl } from "../support/duckctl.js";
import { readOptions, rounded, textTable } from "./support/figures.js";
import { loadAverage, usageOf } from "./support/process-usage.js";
import { startBuiltDaemon } from "./support/program.js";
import { startBenchTier } from "./support/tier.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { nodes: 100_000 });
const NODES_PER_CLUSTER = 1_000;
const IDLE_MS = 10_000;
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
  const tier = await startBenchTier(`clusters:\n${clustersOf(nodes)}`);
  try {
    const startMs = performance.now() - beganMs;
    const timed = async (...args: readonly string[]): Promise<number> => {
      const startedMs = performance.now();
      const { code, err } = await runDuckctl([...args, "--timeout", "5m"], {
        env: { DUCK_SERVER: tier.address },
      });
      if (code !== 0) throw new Error(err);
      return performance.now() - startedMs;
    };
    await sleep(IDLE_MS);
    const before = usageOf(tier.coordinator.pid);
    await sleep(IDLE_MS);
    const { cpuMs, rssMb, privateMb } = usageOf(tier.coordinator.pid);
    const statusMs = await timed("status");
    const changeMs = await timed("nodes", "disable", "c0", addrOf(0));
    const file = join(tier.folder, "snapshot");
    const savedMs = await timed("snapshot", "save", file);
    const { size } = await stat(file);
    await tier.coordinator.stop();
    const restartedAtMs = performance.now();
    const restarted = await startBuiltDaemon("duck-coordinator", tier.configFile);
    const restartMs = performance.now() - restartedAtMs;
    await restarted.stop();
    return {
      nodes,
      "first start s": rounded(startMs / 1_000, 1),
      "memory MB": rounded(rssMb, 0),
      "private MB": rounded(privateMb, 0),
      "idle % CPU": rounded((100 * (cpuMs - before.cpuMs)) / IDLE_MS, 0),
      "status ms": rounded(statusMs, 0),
      "change ms": rounded(changeMs, 0),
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
  const names = Array.from({ length: Math.ceil(nodes / NODES_PER_CLUSTER) }, (_, at) => at);
  return names
    .map((cluster) => {
      const from = cluster * NODES_PER_CLUSTER;
      const addrs = Array.from({ length: Math.min(NODES_PER_CLUSTER, nodes - from) }, (_, at) =>
        addrOf(from + at),
      );
      return `  c${cluster}: {type: http, pass_without_checks: true, nodes: ${JSON.stringify(addrs)}}\n`;
    })
    .join("");
}

function addrOf(node: number): string {
  return `10.${node >> 16}.${(node >> 8) & 255}.${node & 255}:80`;
}
