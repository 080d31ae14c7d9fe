import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import type { RunOn } from "../../common/config/schema/triggers/trigger.js";
import { silentLogger } from "../../common/logging/logger.js";
import { clusterOf, triggerOf } from "../../test/support/cluster-config.js";
import { machineReplica } from "../../test/support/machine-replica.js";
import { until } from "../../test/support/until.js";
import { EMPTY_OUTCOME } from "../../common/triggers/actions/action.js";
import type { RunOrder } from "../../common/triggers/order.js";
import type { AgentSession, FleetListener } from "../fleet/fleet.js";
import { FEATURE_LEVEL } from "../state/features.js";
import { AgentRunDispatcher } from "./agent-runs.js";

test("a run is sent once per stream and per leader, until the agent reports its result", async (t) => {
  const bench = await setUp(t);
  const { orders } = bench;
  await bench.add("10.0.0.1:80");
  await until(() => orders.length === 1, "the order");

  bench.runs.wake();
  bench.listener.onStream?.("a1");
  bench.isLeader = false;
  bench.runs.wake();
  bench.listener.onStream?.("a1");
  bench.isLeader = true;
  bench.runs.wake();
  const [first, ...again] = orders;
  assert.ok(first !== undefined);
  bench.listener.onRunEnded?.("a2", { start: first.start, outcome: EMPTY_OUTCOME });
  const before = bench.outcomes();
  bench.listener.onRunEnded?.("a1", { start: first.start, outcome: EMPTY_OUTCOME });
  await until(() => bench.outcomes()[0] === "succeeded", "the record");
  bench.listener.onStream?.("a1");

  assert.deepEqual(again, [first, first]);
  assert.deepEqual(first.commands, ["note"]);
  assert.equal(first.env["nodes_addrs"], '["10.0.0.1:80"]');
  assert.deepEqual(before, ["started"], "another agent's word says nothing");
  assert.equal(orders.length, 3);
});

test("no run starts for a disconnected agent, and one starts when it reconnects", async (t) => {
  const bench = await setUp(t);
  bench.isConnected = false;
  for (const last of [1, 2, 3]) await bench.add(`10.0.0.${last}:80`);
  const before = bench.outcomes();

  bench.isConnected = true;
  bench.listener.onStream?.("a1");
  await until(() => bench.orders.length === 1, "the order");

  assert.deepEqual(before, ["pending"]);
  assert.equal(bench.orders[0]?.env["nodes_count"], "3");
});

test("a run for an agent without the command fails without being sent, and the error says what to do", async (t) => {
  const bench = await setUp(t, "other");
  await bench.add("10.0.0.1:80");
  await until(() => bench.outcomes()[0] === "failed", "the record");

  assert.deepEqual(bench.orders, []);
  const [run] = bench.replica.state.runs.values();
  assert.match(run?.error ?? "", /^Agent "a1" has no command "other": add it to agent\.commands/);
});

test("an agent with a certificate for some clusters gets neither other clusters' runs nor the headline", async (t) => {
  const [foreign, own] = [await setUp(t, "note", ["shop"]), await setUp(t, "note", ["web"])];

  for (const bench of [foreign, own]) await bench.add("10.0.0.1:80");
  await until(() => own.orders.length === 1, "the order");

  assert.deepEqual(foreign.orders, []);
  await until(() => foreign.outcomes()[0] === "failed", "the record");
  assert.equal(own.orders[0]?.env["HEADLINE"], "");
});

async function setUp(t: TestContext, command = "note", clusters?: readonly string[]) {
  const replica = machineReplica(systemClock);
  const orders: RunOrder[] = [];
  const bench = {
    replica,
    orders,
    isLeader: true,
    isConnected: true,
    listener: {} as FleetListener,
    add: async (addr: string): Promise<void> => {
      const node = { cluster: "web", addr };
      await replica.propose({ type: "addNode", node, attributes: {}, isIdempotent: false }, "test");
    },
    outcomes: (): readonly string[] => [...replica.state.runs.values()].map(({ outcome }) => outcome),
  };
  const runOn: RunOn = { kind: "agents", labels: {}, commands: [{ name: command, retries: 0 }] };
  const triggers = [{ ...triggerOf("t", ["nodes"]), runOn }];
  const web = clusterOf({ name: "web", checks: [], passWithoutChecks: true, triggers });
  const config = { clusters: { web }, balancers: {} };
  const place = { bootId: "b1", host: "h1", zone: "z", version: "1", proxies: [], labels: {} };
  const agent = { id: "a1", ...place, commands: ["note"] };
  await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" }, "test");
  await replica.propose(
    { type: "applyConfig", config, yaml: "x", source: "api", fileHash: "", ifRevision: null },
    "test",
  );
  await replica.propose({ type: "agentFound", agent }, "test");
  const runs = new AgentRunDispatcher({
    replica,
    clock: systemClock,
    logger: silentLogger,
    owner: "coordinator:c1#b1",
    isLeader: () => bench.isLeader,
    headline: () => "A node of db is down",
    fleet: {
      sessions: () => [{ ...agent, clusters, isConnected: bench.isConnected } as unknown as AgentSession],
      run: (_agent, order) => {
        orders.push(order);
        return true;
      },
      listen: (listener) => {
        bench.listener = listener;
        return () => undefined;
      },
    },
  });
  t.after(() => runs.close());
  return Object.assign(bench, { runs });
}
