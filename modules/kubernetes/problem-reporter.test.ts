import assert from "node:assert/strict";
import { test } from "node:test";

import { untilAborted } from "../../common/async/any-signal.js";
import { repeatWithPause } from "../../common/async/repeat.js";
import { silentLogger } from "../../common/logging/logger.js";
import { machineReplica } from "../../test/support/machine-replica.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { nextConditionCommand } from "../../coordinator/members/health/condition-watch.js";
import { SINCE } from "../../coordinator/state/features.js";
import { kubernetesConditions } from "../../coordinator/state/tier/conditions.js";
import { KubernetesError } from "./api-error.js";
import { problemReporter } from "./problem-reporter.js";
import { TaskLoop } from "./task-loop.js";

async function start(t, reconcile, level = SINCE.kubernetesProblems) {
  const clock = new VirtualClock();
  const replica = machineReplica(clock);
  await replica.propose({ type: "raiseFeatureLevel", level, version: "test" }, "test");
  const task = {
    object: "Service s",
    cluster: "cache",
    isUrgent: true,
    reconcile,
    impact: () => ({ severity: "warning", consequence: "" }),
  };
  const loop = new TaskLoop(task, { clock, signal: t.signal }, 2_000);
  repeatWithPause(clock, 250, problemReporter([loop], { replica, clock, logger: silentLogger }));
  return { clock, task, loop, state: replica.state };
}

function failing(times) {
  return async () => {
    if (times-- > 0) throw new Error(`failure ${times}`);
  };
}

test("brief API failures, and any below the feature level, are not committed", async (t) => {
  for (const { clock, state } of [
    await start(t, failing(3)),
    await start(t, failing(99), SINCE.kubernetesProblems - 1),
  ]) {
    await clock.advance(20_000);
    assert.equal(state.index, 1);
  }
});

test("a lasting failure is reported until it ends, and changing error texts do not fill the log", async (t) => {
  const { clock, task, state } = await start(t, failing(999));

  await clock.advance(30_000);
  assert.match(kubernetesConditions(state)[0].message, /^failure/);
  assert.equal(state.index, 3);

  task.reconcile = failing(0);
  await clock.advance(3_000);
  assert.deepEqual(kubernetesConditions(state), []);
});

test("a new cause replaces the reported one without delay", async (t) => {
  const { clock, task, state } = await start(t, failing(999));
  await clock.advance(10_000);

  task.reconcile = () => Promise.reject(new KubernetesError("forbidden", "Restore the Role"));
  await clock.advance(3_000);

  assert.equal(kubernetesConditions(state)[0].hint, "Restore the Role");
});

test("a request that hangs is reported, and does not delay a new primary", async (t) => {
  const { clock, task, loop, state } = await start(t, (signal) => untilAborted(signal).then(failing(1)));
  await clock.advance(10_000);
  assert.deepEqual(kubernetesConditions(state), []);
  await clock.advance(6_000);
  assert.match(kubernetesConditions(state)[0].message, /has not responded/);

  Object.assign(task, { reconcile: failing(0), desired: async () => "new" });
  await loop.check();
  await clock.settle();

  assert.equal(loop.delay, null);
});

test("a leader without coordinator.kubernetes resolves its predecessor's problems", async (t) => {
  const { clock, state } = await start(t, failing(999));
  await clock.advance(5_000);
  const inputs = {
    id: "c1",
    isLeader: true,
    members: [],
    ownCertificate: null,
    caCertificates: [],
    agents: [],
    wallMs: 0,
  };

  assert.equal(nextConditionCommand(state, { ...inputs, hasKubernetes: true }), null);
  assert.equal(nextConditionCommand(state, { ...inputs, hasKubernetes: false }).isOver, true);
});

test("replicas that change faster than the API server responds are still written", async (t) => {
  const { clock, task, loop } = await start(t, failing(0));
  let writes = 0;
  const reconcile = async (signal) => {
    await clock.sleep(1_000, signal);
    if (!signal.aborted) writes++;
  };
  Object.assign(task, { isUrgent: false, reconcile, desired: async () => String(clock.monotonicMs()) });
  repeatWithPause(clock, 250, () => loop.check());

  await clock.advance(4_000);

  assert.equal(writes, 3);
});
