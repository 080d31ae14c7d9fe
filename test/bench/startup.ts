/**
 * Measures the start-up CPU time of each program, compared with a bare `node -e 0`, and the memory of idle daemons,
 * compared with an idle Node. Private memory is RssAnon: the rest of RSS is program files, which processes share.
 * Run `npm run build`, then: node --import tsx test/bench/startup.ts [--rounds 11] [--idle 45] [--idle-rounds 5] [--redis 1] [--json] [OTHER_CHECKOUT ...]
 * Other built checkouts are measured in the same rounds. `--redis 1` makes both daemons load the Redis module.
 */
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { median, readOptions, rounded, textTable } from "./support/figures.js";
import { exactCpuMs, loadAverage, usageOf } from "./support/process-usage.js";
import { startProgram } from "./support/program.js";
import { timeNode } from "./support/time-node.js";
import { startBenchTier } from "./support/tier.js";

const CLUSTERS = `
clusters:
  web:
    type: http
    health_checks:
      - { type: http, url: /health }`;

const REDIS_CLUSTER = "\n  cache: { type: redis, failover: auto, health_checks: [{ type: info }] }";
const IDLE_NODE = ["-e", "setInterval(() => {}, 1e6)"];

// With this variable set, Node parses a certificate file at every start, which can dominate the measurement.
delete process.env["NODE_EXTRA_CA_CERTS"];

const args = process.argv.slice(2);
const isCheckout = (arg: string): boolean => !/^(--|\d+$)/.test(arg);
const { numbers, isJson } = readOptions(
  args.filter((arg) => !isCheckout(arg)),
  { rounds: 11, idle: 45, "idle-rounds": 5, redis: 0 },
);
const checkouts = [fileURLToPath(new URL("../..", import.meta.url)), ...args.filter(isCheckout)].map((path) =>
  resolve(path),
);

/** Samples by figure, then by checkout. */
const samples = new Map<string, number[][]>();
// Interleaved, so that other load on the machine affects all checkouts equally.
for (let round = 0; round < numbers.rounds; round++)
  for (const [column, checkout] of checkouts.entries()) record(column, await measureStart(checkout));
for (let round = 0; round < numbers["idle-rounds"]; round++)
  await Promise.all(checkouts.map(async (checkout, column) => record(column, await measureIdle(checkout))));

const rows = [...samples].map(
  ([name, columns]) => [name, columns.map((each) => rounded(median(each)))] as const,
);
process.stdout.write(
  isJson
    ? `${JSON.stringify({ node: process.version, checkouts, load: loadAverage(), ...Object.fromEntries(rows) })}\n`
    : textTable(
        [`Node ${process.version}, median of ${numbers.rounds}, load ${loadAverage()}`, ...checkouts],
        rows.map(([name, values]) => [name, ...values.map((value) => value.toFixed(1))]),
      ),
);

function record(column: number, figures: Readonly<Record<string, number>>): void {
  for (const [name, value] of Object.entries(figures)) {
    const columns = samples.get(name) ?? checkouts.map((): number[] => []);
    columns[column]?.push(value);
    samples.set(name, columns);
  }
}

function startTier(checkout: string): ReturnType<typeof startBenchTier> {
  const listeners = ', dns: "127.0.0.1:0", http: "127.0.0.1:0"';
  return numbers.redis === 0
    ? startBenchTier(CLUSTERS, { checkout, agentKeys: listeners })
    : startBenchTier(CLUSTERS + REDIS_CLUSTER, {
        checkout,
        agentKeys: `${listeners}, probes: "127.0.0.1:0"`,
      });
}

/** A daemon's start ends when it logs that it has started. */
async function measureStart(checkout: string): Promise<Record<string, number>> {
  const tier = await startTier(checkout);
  try {
    const coordinatorMs = exactCpuMs(tier.coordinator.pid);
    const agentMs = exactCpuMs((await tier.startAgent()).pid);
    const duckctl = `${checkout}/bin/duckctl.js`;
    return {
      "node -e 0, ms of CPU": timeNode(["-e", "0"]).cpuMs,
      "duck-coordinator, ms of CPU": coordinatorMs,
      "duck-agent, ms of CPU": agentMs,
      "duckctl version, ms of CPU": timeNode([duckctl, "version"]).cpuMs,
      "duckctl nodes list, ms of CPU": timeNode([duckctl, "nodes", "list", "--server", tier.address]).cpuMs,
    };
  } finally {
    await tier.stop();
  }
}

/** A connected agent without checks, `--idle` seconds after its start. V8 first shrinks an idle heap after up to 30 s. */
async function measureIdle(checkout: string): Promise<Record<string, number>> {
  const tier = await startTier(checkout);
  try {
    const agent = await tier.startAgent();
    const node = await startProgram({ command: process.execPath, args: IDLE_NODE, readyWhen: null });
    try {
      await sleep(numbers.idle * 1_000);
      return {
        ...memoryOf("idle Node", node.pid),
        ...memoryOf("idle agent", agent.pid),
        ...memoryOf("idle coordinator", tier.coordinator.pid),
      };
    } finally {
      await node.stop();
    }
  } finally {
    await tier.stop();
  }
}

function memoryOf(name: string, pid: number): Record<string, number> {
  const { rssMb, privateMb } = usageOf(pid);
  return { [`${name}, MB of RSS`]: rssMb, [`${name}, private MB`]: privateMb };
}
