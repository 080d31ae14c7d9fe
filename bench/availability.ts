/**
 * Measures the availability history of flapping nodes in the state machine: heap, snapshot size and query time. The
 * default number of changes fills the history to its largest size, just before it is compacted.
 * Run: node --expose-gc --import tsx bench/availability.ts [--nodes 10000] [--changes 147] [--json]
 */
import assert from "node:assert/strict";

import { reportOf, ScriptedState } from "../test/support/scripted-state.js";
import { readOptions, rounded, textTable } from "./support/figures.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { nodes: 10_000, changes: 147 });
const NODES_PER_CLUSTER = 1_000;
const FLAP_MS = 60_000;
const MB = 1_000_000;

const clusters = Array.from({ length: Math.ceil(numbers.nodes / NODES_PER_CLUSTER) }, (_, cluster) => {
  const count = Math.min(NODES_PER_CLUSTER, numbers.nodes - cluster * NODES_PER_CLUSTER);
  const addrs = Array.from({ length: count }, (_, at) => `10.${cluster}.${at >> 8}.${at & 255}:80`);
  return `c${cluster}: {type: tcp, health_checks: [{type: tcp}], nodes: ${JSON.stringify(addrs)}}`;
});
const script = new ScriptedState(`{${clusters.join(", ")}}`);
const { state } = script;
const keys = [...state.nodes.keys()];
for (let change = 0; change < numbers.changes; change++)
  script.at(change * FLAP_MS).decide(keys, change % 2 === 0 ? "healthy" : "down");

const queriedAt = process.cpuUsage();
for (const key of keys) reportOf(state, key, [0, numbers.changes * FLAP_MS]);
const queryMs = process.cpuUsage(queriedAt).user / 1_000;
let snapshotBytes = 0;
for (const record of state.nodeAvailability) snapshotBytes += JSON.stringify(record).length;
const heapWithHistory = heapBytes();
Object.assign(state, { nodeAvailability: new Map(), clusterAvailability: new Map() });
const row = {
  nodes: keys.length,
  "changes per node": numbers.changes,
  "heap MB": rounded((heapWithHistory - heapBytes()) / MB),
  "snapshot MB": rounded(snapshotBytes / MB),
  "query of all nodes, CPU ms": rounded(queryMs, 0),
};
console.log(
  isJson ? JSON.stringify(row, null, 2) : textTable(Object.keys(row), [Object.values(row).map(String)]),
);

function heapBytes(): number {
  assert(globalThis.gc !== undefined, "Start Node.js with --expose-gc");
  // One collection leaves objects that only weak references keep alive.
  for (let round = 0; round < 3; round++) globalThis.gc();
  return process.memoryUsage().heapUsed;
}
