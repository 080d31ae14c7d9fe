import assert from "node:assert/strict";
import { test } from "node:test";

import { BY_OBSERVATION } from "../../../common/model/redis/failover.js";
import { reportOf, SCRIPT_START_MS, ScriptedState } from "../../../test/support/scripted-state.js";
import { predictionView } from "../../api/views/prediction.js";
import { MAX_PREDICTIONS } from "../bounds.js";
import { FEATURE_LEVEL, SINCE } from "../features.js";
import { currentPrimary, primaryRecord } from "./primary.js";

const cluster = (mode) => `{type: redis, failover: ${mode}, nodes: [p:1, r:1], health_checks: [{type: info}],
  triggers: [{on: primary, do: [{type: shell, commands: [move-address]}]}]}`;
const clusters = (mode) => `{cache: ${cluster(mode)}, other: ${cluster("observe")}}`;

function observed(mode = "observe", level = FEATURE_LEVEL) {
  const script = new ScriptedState(clusters(mode), level);
  script
    .decide("cache/p:1", "healthy", { role: "primary" })
    .decide("cache/r:1", "healthy", { role: "replica" });
  const follow = (to) =>
    script.apply({ type: "beginFailover", cluster: "cache", from: null, to }, BY_OBSERVATION).endFailover();
  follow("p:1");
  return {
    script,
    follow,
    predict: (action, more = {}) =>
      script.apply({
        type: "predict",
        prediction: { cluster: "cache", action, addr: "p:1", to: "", reason: "", ...more },
      }),
    fence: (fromMs, durationMs, outcome, addr = "p:1") => {
      const fence = {
        id: `f${fromMs}`,
        node: { cluster: "cache", addr },
        reason: "expired",
        durationMs,
        outcome,
      };
      script.apply({ type: "predictFence", fence: { ...fence, sinceMs: SCRIPT_START_MS + fromMs } });
    },
    verdicts: () =>
      script.state.predictions.map((each) => `${each.action}: ${predictionView(each, 0).outcome}`),
  };
}

test("a predicted fence counts once, and causes no downtime, event or trigger run", () => {
  const { script, fence, verdicts } = observed();
  const events = script.at(60_000).state.events.length;

  fence(10_000, 0, "fenced");
  assert.deepEqual(verdicts(), ["fence: pending"]);
  fence(10_000, 5_000, "primary");
  fence(10_000, 0, "fenced");
  fence(20_000, 5_000, "primary", "r:1");

  assert.deepEqual(verdicts(), ["fence: false alarm"]);
  const { state } = script;
  assert.deepEqual(
    [reportOf(state, "cache", [0, 60_000]).outages, state.events.length, state.runs.size],
    [0, events, 0],
  );
});

test("a fence that is reported after a failover is a false alarm only if it ended before", () => {
  const { script, follow, fence, verdicts } = observed();
  script.at(30_000);
  follow("r:1").at(60_000);

  fence(10_000, 5_000, "primary");
  fence(20_000, 30_000, "primary");

  assert.deepEqual(verdicts(), ["fence: false alarm", "fence: confirmed"]);
});

test("an outage has one decision, and the end of the observation leaves its outcome unknown", () => {
  const { script, predict, verdicts } = observed();

  for (const action of ["wait", "wait", "failover", "wait", "failover"]) predict(action);
  script.configure(clusters("auto"));
  predict("failover");

  assert.deepEqual(verdicts(), ["failover: unknown"]);
});

test("the predictions of a flapping cluster do not evict those of another", () => {
  const { script, predict } = observed();
  predict("failover", { cluster: "other" });

  for (let count = 0; count <= MAX_PREDICTIONS; count++)
    predict("fence", { fenceId: String(count), result: "second" });

  assert.ok(script.state.predictions.length <= MAX_PREDICTIONS);
  assert.equal(script.state.predictions[0].cluster, "other");
});

test("a primary's record expires after another tool has managed the roles, but survives a pause without a primary", () => {
  for (const [before, after, health, level, expected] of [
    ["observe", "auto", "down", FEATURE_LEVEL, undefined],
    ["observe", "manual", "healthy", FEATURE_LEVEL, undefined],
    ["off", "auto", "healthy", FEATURE_LEVEL, undefined],
    ["off", "auto", "down", FEATURE_LEVEL, "p:1"],
    ["off", "auto", "healthy", SINCE.observedFailover - 1, "p:1"],
    ["manual", "auto", "healthy", FEATURE_LEVEL, "p:1"],
  ]) {
    const { script } = observed(before, level);
    if (health === "down") script.decide("cache/p:1", health);

    script.configure(clusters(after));

    assert.equal(primaryRecord(script.state, "cache")?.to, expected, `${before} to ${after}, ${health}`);
  }
});

test("of two primaries, only the observed one is in rotation while it works", () => {
  const { script, follow } = observed();
  const places = () => ["p:1", "r:1"].map((addr) => script.state.nodes.get(`cache/${addr}`).rotation.place);

  script.decide("cache/r:1", "healthy", { role: "primary" });
  assert.deepEqual(places(), ["in", "out"]);
  follow("r:1");
  assert.deepEqual(places(), ["out", "in"]);
  script.decide("cache/r:1", "down", { role: "primary" });
  assert.equal(places()[0], "in");
});

test("the end of an observation does not send clients back to a replaced primary", () => {
  for (const mode of ["auto", "manual", "off"]) {
    const { script, follow } = observed();
    script.decide("cache/r:1", "healthy", { role: "primary" });
    follow("r:1");

    script.configure(clusters(mode));

    assert.equal(currentPrimary(script.state, "cache").node.addr, "r:1", mode);
  }
});
