/**
 * Measures the availability histories of all nodes and clusters at their largest: heap, snapshot size and query time.
 * Run: node --expose-gc --import tsx test/bench/availability.ts [--nodes 10000] [--clusters 3333] [--json]
 */
import assert from "node:assert/strict";

import { nodeKey } from "../../common/model/node.js";
import {
  compactHistory,
  historySize,
  NO_HISTORY,
  withStatus,
} from "../../coordinator/state/availability/history.js";
import { availabilityReport } from "../../coordinator/state/availability/report.js";
import {
  MAX_AVAILABILITY_SIZE,
  OWN_AVAILABILITY_SIZE,
  SHARED_AVAILABILITY_SIZE,
} from "../../coordinator/state/bounds.js";
import type { AvailabilityRecord } from "../../coordinator/state/availability/model.js";
import { readOptions, rounded, textTable } from "./support/figures.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { nodes: 10_000, clusters: 3_333 });
const START_MS = Date.UTC(2026, 0, 1);
const FLAP_MS = 60_000;
const MB = 1_000_000;

const beforeBytes = heapBytes();
const nodes = fullHistories(numbers.nodes, (at) =>
  nodeKey({ cluster: `c${at % numbers.clusters}`, addr: `10.0.${at >> 8}.${at & 255}:6379` }),
);
const clusters = fullHistories(numbers.clusters, (at) => `c${at}`);
const heapMb = (heapBytes() - beforeBytes) / MB;

const untilMs = START_MS + 2 * MAX_AVAILABILITY_SIZE * FLAP_MS;
const query = { fromMs: START_MS, untilMs, nowMs: untilMs, buckets: 0, gaps: [] };
const queriedAt = process.cpuUsage();
for (const record of nodes.values()) availabilityReport(record, query);
const queryMs = process.cpuUsage(queriedAt).user / 1_000;
const row = {
  ...numbers,
  "heap MB": rounded(heapMb),
  "snapshot MB": rounded(JSON.stringify([...nodes, ...clusters]).length / MB),
  "query of all nodes, CPU ms": rounded(queryMs, 0),
};
console.log(
  isJson ? JSON.stringify(row, null, 2) : textTable(Object.keys(row), [Object.values(row).map(String)]),
);

/** Histories that fill their own and the shared space. Each was compacted once, so it has both totals and changes. */
function fullHistories(count: number, keyOf: (at: number) => string): Map<string, AvailabilityRecord> {
  const size = Math.min(
    OWN_AVAILABILITY_SIZE + Math.ceil(SHARED_AVAILABILITY_SIZE / count),
    MAX_AVAILABILITY_SIZE,
  );
  const histories = new Map<string, AvailabilityRecord>();
  for (let at = 0; at < count; at++) {
    let record = NO_HISTORY;
    for (let change = 0; change <= size || historySize(record) < size; change++) {
      const atMs = START_MS + change * FLAP_MS;
      record = withStatus(record, change % 2 === 0 ? "healthy" : "down", atMs);
      if (change === size) record = compactHistory(record, size / 2, [], atMs);
    }
    histories.set(keyOf(at), record);
  }
  return histories;
}

function heapBytes(): number {
  assert(globalThis.gc !== undefined, "Start Node.js with --expose-gc");
  // One collection leaves objects that only weak references keep alive.
  for (let round = 0; round < 3; round++) globalThis.gc();
  return process.memoryUsage().heapUsed;
}
