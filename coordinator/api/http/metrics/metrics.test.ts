import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../../common/async/clock.js";
import { clusterOf, nodeOf, triggerOf } from "../../../../test/support/cluster-config.js";
import { machineReplica } from "../../../../test/support/machine-replica.js";
import { until } from "../../../../test/support/until.js";
import type { ControlContext } from "../../context.js";
import { createMetrics } from "./metrics.js";

test("a cluster's counter series are removed with the cluster", async () => {
  const replica = machineReplica(systemClock);
  const { registry } = createMetrics({ replica, version: "1" } as ControlContext);
  const counted = async (): Promise<readonly unknown[]> => {
    const metric = await registry.getSingleMetric("clusterduck_transitions_total")?.get();
    return (metric?.values ?? []).map(({ labels }) => labels["cluster"]).sort();
  };
  const configure = async (...names: readonly string[]): Promise<void> => {
    const clusters = names.map(
      (name) => [name, clusterOf({ name, nodes: [nodeOf("10.0.0.1:80")] })] as const,
    );
    const config = { clusters: Object.fromEntries(clusters), balancers: {} };
    const text = { yaml: names.join(" "), source: "api", fileHash: "", ifRevision: null } as const;
    await replica.propose({ type: "applyConfig", config, ...text }, "api:test");
  };
  await configure("db", "web");
  const transitions = ["db", "web"].map((cluster) => ({
    node: { cluster, addr: "10.0.0.1:80" },
    epoch: replica.state.index,
    from: "unknown" as const,
    to: "healthy" as const,
    cause: "",
    isConclusive: false,
    ballots: [],
  }));
  await replica.propose({ type: "cut", transitions }, "leader");
  const before = await counted();

  await configure("web");
  await until(async () => (await counted()).length === 1, "one cluster is counted");

  assert.deepEqual(before, ["db", "web"]);
  assert.deepEqual(await counted(), ["web"]);
});

test("a trigger's counter series are removed with the trigger, and its last run does not recreate them", async () => {
  const replica = machineReplica(systemClock);
  const { registry } = createMetrics({ replica, version: "1" } as ControlContext);
  const counted = async (): Promise<readonly unknown[]> => {
    const metric = await registry.getSingleMetric("clusterduck_trigger_runs_total")?.get();
    return (metric?.values ?? []).map(({ labels }) => labels["trigger"]);
  };
  const configure = async (trigger: string): Promise<void> => {
    const nodes = [nodeOf("10.0.0.1:80"), nodeOf("10.0.0.2:80")];
    const web = clusterOf({ name: "web", nodes, triggers: [triggerOf(trigger, ["state"])] });
    const text = { yaml: trigger, source: "api", fileHash: "", ifRevision: null } as const;
    await replica.propose(
      { type: "applyConfig", config: { clusters: { web }, balancers: {} }, ...text },
      "api:test",
    );
  };
  const finish = async (runId: string): Promise<void> => {
    const end = { exitCode: 0, signal: null, outputTail: "", error: "", isSuccess: true, retryAtMs: null };
    await replica.propose({ type: "finishRun", runId, ...end }, "c1");
  };
  await configure("first");
  const transitions = [...replica.state.nodes.values()].map(({ cluster, addr, epoch }) => ({
    node: { cluster, addr },
    epoch,
    cause: "",
    isConclusive: false,
    ballots: [],
    from: "unknown" as const,
    to: "healthy" as const,
  }));
  await replica.propose({ type: "cut", transitions }, "leader");
  const [run = "", last = ""] = replica.state.runs.keys();
  for (const runId of [run, last]) await replica.propose({ type: "startRun", runId }, "c1");
  await finish(run);
  const before = await counted();

  await configure("second");
  await until(async () => (await counted()).length === 0, "nothing is counted");
  await finish(last);

  assert.deepEqual(before, ["first"]);
  assert.deepEqual(await counted(), []);
});

test("a lost agent has a heartbeat age on a coordinator that has no session with it", async () => {
  const replica = machineReplica(systemClock);
  const agents = new Map([["a1", { id: "a1", state: "lost", sinceMs: 1_000 }]]);
  const { registry } = createMetrics({
    replica: { ...replica, state: { ...replica.state, agents } },
    version: "1",
    fleet: { sessions: () => [] },
    clock: { wallMs: () => 7_201_000 },
  } as unknown as ControlContext);

  const text = await registry.getSingleMetricAsString("clusterduck_agent_heartbeat_age_seconds");

  assert.match(text, /\{agent="a1"\} 7200$/);
});
