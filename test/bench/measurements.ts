/**
 * Measures the latency and lag history in one process: memory with all resolutions full, the cost per observation, a
 * query for all nodes, and the saved file. All nodes are Redis servers with two observers, which costs the most.
 * Run: node --import tsx test/bench/measurements.ts [--nodes 10000] [--clusters 3333] [--json]
 */
import { mkdtemp, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import type { NodeRef } from "../../common/model/node.js";
import type { Facts, ObservationReport } from "../../common/model/observation.js";
import { realDisk } from "../../coordinator/log/storage/disk.js";
import { MeasurementStore } from "../../coordinator/measurements/measurement-store.js";
import { loadMeasurements, saveMeasurements } from "../../coordinator/measurements/measurements-file.js";
import { percentilesIn, periodEndingAt } from "../../coordinator/measurements/period.js";
import { RESOLUTIONS, SERIES_MINUTE_MS } from "../../coordinator/measurements/series.js";
import { aCluster, aRecord, aReport, aState } from "../support/decision-fixtures.js";
import { readOptions, rounded, textTable } from "./support/figures.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { nodes: 10_000, clusters: 3_333 });
const MB = 1_000_000;
const ROUNDS = 60;
setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

const clusters = Array.from({ length: numbers.clusters }, (_, index) => ({
  name: `c${index}`,
  nodes: [] as NodeRef[],
}));
for (let index = 0; index < numbers.nodes; index += 1) {
  const cluster = clusters[index % clusters.length];
  cluster?.nodes.push({ cluster: cluster.name, addr: `10.0.${index >> 8}.${index & 255}:6379` });
}
const state = aState(
  clusters.map(({ name }) => aCluster({ name })),
  clusters.flatMap(({ nodes }) => nodes.map((node) => aRecord(node))),
);
let nowMs = Date.UTC(2026, 0, 1);
const clock = { wallMs: () => nowMs, monotonicMs: () => nowMs };

const beforeBytes = usedBytes();
const store = new MeasurementStore({ state }, clock);
fillAllResolutions();
const memoryMb = (usedBytes() - beforeBytes) / MB;
const [plainNs, redisNs] = [false, true].map((withFacts) => nanosecondsPerObservation({ withFacts }));
const queryMs = await timed(async () => {
  const period = periodEndingAt(nowMs, 24 * 60 * SERIES_MINUTE_MS);
  for (const subject of store.all()) percentilesIn(store.seriesOf(subject, nowMs) ?? subject.series, period);
});
const folder = await mkdtemp(join(tmpdir(), "duck-measurements-"));
const file = { disk: realDisk, path: join(folder, "measurements") };
const saveMs = await timed(() => saveMeasurements(store, file));
const loadMs = await timed(() => loadMeasurements(new MeasurementStore({ state }, clock), file));
const { size } = await stat(file.path);
await rm(folder, { recursive: true });

const result = {
  ...numbers,
  memoryMb: rounded(memoryMb),
  observationNs: rounded(plainNs ?? NaN, 0),
  redisObservationNs: rounded(redisNs ?? NaN, 0),
  queryMs: rounded(queryMs, 0),
  fileMb: rounded(size / MB),
  saveMs: rounded(saveMs, 0),
  loadMs: rounded(loadMs, 0),
};
console.log(
  isJson
    ? JSON.stringify(result, null, 2)
    : textTable(Object.keys(result), [Object.values(result).map(String)]),
);

function fillAllResolutions(): void {
  let rounds = 0;
  for (const { minutes, steps } of RESOLUTIONS.toReversed()) {
    for (let step = 0; step <= steps; step += 1) {
      nowMs += minutes * SERIES_MINUTE_MS;
      rounds += 1;
      store.record(`agent-${rounds % 2}`, reportsOfAll({ withFacts: true }));
    }
  }
}

/** CPU time over one minute with one check per second, so it includes the end of a step. */
function nanosecondsPerObservation(options: { readonly withFacts: boolean }): number {
  let microseconds = 0;
  const reports = reportsOfAll(options).map((report) => ({ ...report }));
  for (let round = 0; round < ROUNDS; round += 1) {
    nowMs += SERIES_MINUTE_MS / ROUNDS;
    for (const report of reports) report.takenAtMs = nowMs;
    const before = process.cpuUsage();
    store.record("agent-0", reports);
    const { user, system } = process.cpuUsage(before);
    microseconds += user + system;
  }
  return (microseconds * 1_000) / (ROUNDS * numbers.nodes);
}

function reportsOfAll({ withFacts }: { readonly withFacts: boolean }): ObservationReport[] {
  return clusters.flatMap(({ nodes }) =>
    nodes.map((node, index) => {
      const passed = { outcome: "passed", latencyMs: 0.3 / (1.01 - Math.random()) } as const;
      if (!withFacts) return aReport(node, passed, nowMs);
      const facts = index === 0 ? primaryFacts(nodes.slice(1)) : { run_id: "r", role: "replica" };
      return aReport(node, { ...passed, facts }, nowMs);
    }),
  );
}

function primaryFacts(replicas: readonly NodeRef[]): Facts {
  const lags = replicas.map(({ addr }) => `${addr}=${Math.round(Math.random() * 100_000)}`);
  return { run_id: "p", role: "primary", master_repl_offset: "1000000", replica_lag_bytes: lags.join(" ") };
}

function usedBytes(): number {
  collectGarbage();
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

async function timed(work: () => Promise<void>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}
