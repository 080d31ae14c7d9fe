import assert from "node:assert/strict";
import { test } from "node:test";

import { fakeReplica, nodeRecord } from "../../test/support/fake-replica.js";
import { haproxyConfig } from "../../test/support/haproxy-views.js";
import { FIRST_ROUND_GRACE_MS, hasInitialResults } from "./first-round.js";
import { NO_VERDICT_GRACE_MS } from "../../common/model/delivery.js";

const decided = nodeRecord("web", "10.0.0.1:80");
const undecided = nodeRecord("web", "10.0.0.2:80", { state: "unknown" });
const stateOf = (...nodes: Parameters<typeof fakeReplica>[1][number][]) =>
  fakeReplica([haproxyConfig()], nodes).state;

test("a cluster is ready immediately if every node has a verdict", () => {
  assert.equal(hasInitialResults(stateOf(decided), "web", 0), true);
});

test("an operator's override counts as a verdict", () => {
  const spare = { ...undecided, overlay: { kind: "spare", reason: "", untilMs: null } } as const;

  assert.equal(hasInitialResults(stateOf(decided, spare), "web", 0), true);
});

test("a node without a verdict delays the cluster only for the grace period", () => {
  const state = stateOf(decided, undecided);

  assert.equal(hasInitialResults(state, "web", FIRST_ROUND_GRACE_MS - 1), false);
  assert.equal(hasInitialResults(state, "web", FIRST_ROUND_GRACE_MS), true);
});

test("a cluster without any verdict waits longer, but not forever", () => {
  assert.equal(hasInitialResults(stateOf(undecided), "web", NO_VERDICT_GRACE_MS - 1), false);
  assert.equal(hasInitialResults(stateOf(undecided), "web", NO_VERDICT_GRACE_MS), true);
});

test("a cluster without checks is ready immediately", () => {
  const { config, ...state } = stateOf(undecided);
  const { web } = config.value.clusters;
  assert.ok(web !== undefined);
  const clusters = { web: { ...web, checks: [] } };

  assert.equal(
    hasInitialResults({ ...state, config: { ...config, value: { ...config.value, clusters } } }, "web", 0),
    true,
  );
});

test("another cluster's verdicts do not count", () => {
  assert.equal(
    hasInitialResults(stateOf(undecided, nodeRecord("api", "10.0.0.9:80")), "web", FIRST_ROUND_GRACE_MS),
    false,
  );
});
