import assert from "node:assert/strict";
import { test } from "node:test";
import { nodeKey } from "../../common/model/node.js";
import {
  aCluster,
  aNode,
  aRecord,
  aReport,
  aState,
  TIMED_OUT,
} from "../../test/support/decision-fixtures.js";
import { longTest } from "../../test/support/effort.js";
import { Decider } from "./decider.js";

const AGENT = "a1";
const ABSTAINING = { level: 5 };
const NOT_OVERLOADED = { level: 0 };
const PROBE_MS = 5_000;

/** A decider whose only agent is connected and abstains. */
function withAbstainingAgent(nodeCount: number): Decider {
  const nodes = Array.from({ length: nodeCount }, (_, index) => aNode(index + 1));
  const context = {
    coordinatorId: "c1",
    state: aState(
      [aCluster()],
      nodes.map((node) => aRecord(node, { state: "healthy" })),
    ),
    members: () => ["c1"],
    localAgentOf: () => AGENT,
    zoneOf: () => "",
    mayProbe: () => true,
  };
  const decider = new Decider(context, 0);
  decider.observerConnected(AGENT, "boot1", 0);
  decider.onLeadership(true, 0);
  return decider;
}

/** Ticks for a minute. Returns the peak number of concurrent probes and the nodes that were probed. */
function watchProbes(decider: Decider): {
  peak: number;
  probed: ReadonlySet<string>;
  underProbe: ReadonlyMap<string, number>;
} {
  const underProbe = new Map<string, number>();
  const probed = new Set<string>();
  let peak = 0;
  for (let nowMs = 0; nowMs <= 60_000; nowMs += 250) {
    decider.onHeartbeat(AGENT, ABSTAINING);
    for (const { node, durationMs } of decider.tick({ nowMs, leaderNowMs: nowMs }).probes) {
      assert.equal(durationMs, PROBE_MS);
      underProbe.set(nodeKey(node.node), nowMs + durationMs);
      probed.add(nodeKey(node.node));
    }
    peak = Math.max(peak, [...underProbe.values()].filter((untilMs) => untilMs > nowMs).length);
  }
  return { peak, probed, underProbe };
}

longTest("a coordinator limits its concurrent probes when an agent with many nodes abstains", () => {
  const { peak, probed } = watchProbes(withAbstainingAgent(300));

  assert.ok(peak > 0 && peak <= 64, `${peak} at once`);
  // Every node is probed eventually.
  assert.equal(probed.size, 300);
});

test("a few nodes without reports are all probed concurrently", () => {
  const { peak, probed } = watchProbes(withAbstainingAgent(10));

  assert.deepEqual([peak, probed.size], [10, 10]);
});

longTest("a suspect node is probed immediately, however many nodes lack reports", () => {
  const decider = withAbstainingAgent(300);
  const { underProbe } = watchProbes(decider);
  decider.onHeartbeat(AGENT, NOT_OVERLOADED);
  const suspects = Array.from({ length: 100 }, (_, index) => aNode(index + 201));
  for (const node of suspects) {
    decider.onReports(AGENT, [aReport(node, TIMED_OUT, 60_250, { consecutive: 1 })], 60_250);
  }

  const { probes } = decider.tick({ nowMs: 60_250, leaderNowMs: 60_250 });

  const requested = new Set(probes.map(({ node }) => nodeKey(node.node)));
  const left = suspects
    .map(nodeKey)
    .filter((key) => !requested.has(key) && (underProbe.get(key) ?? 0) <= 60_250);
  assert.deepEqual(left, []);
  assert.ok(requested.size > 0);
});
