import assert from "node:assert/strict";
import { test } from "node:test";
import type { TriggerConfig } from "../../common/config/schema/triggers/trigger.js";
import { EMPTY_OUTCOME, failedOutcome, notStartedOutcome } from "../../common/triggers/actions/action.js";
import { clusterOf, nodeOf, triggerOf } from "../../test/support/cluster-config.js";
import { TriggerTier } from "../../test/support/trigger-tier.js";
import { planCatchUp } from "./catch-up-plan.js";

const [A, B, C] = ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"] as const;
const MINUTE = 60_000;
const UNKNOWN = failedOutcome("unknown");
const NO_SPACE = notStartedOutcome("no space");
const EXIT_1 = { ...failedOutcome("exit 1"), exitCode: 1, position: 0 };
const SHELL = {
  type: "shell",
  commands: ["true"],
  cwd: null,
  env: {},
  inheritEnv: false,
  timeoutMs: 1_000,
  user: null,
  retries: 0,
} as const;
const ON_AGENTS: Partial<TriggerConfig> = {
  actions: [],
  runOn: { kind: "agents", labels: {}, commands: [{ name: "write", retries: 0 }] },
};

/** Returns a tier in which the run for the failure of B is waiting. */
function afterFailure(more: Partial<TriggerConfig> = {}, ...level: number[]): TriggerTier {
  const triggers = [{ ...triggerOf("t", ["active"]), actions: [SHELL], ...more }];
  const tier = new TriggerTier(
    clusterOf({ name: "web", nodes: [A, B, C].map((addr) => nodeOf(addr)), triggers }),
    ...level,
  );
  tier.connect("a1");
  tier.work(MINUTE);
  tier.attempts.length = 0;
  tier.judge("web", "down", [B]);
  return tier;
}

const listOf = (tier: TriggerTier) => tier.delivered.at(-1)?.activeAddrs;

for (const [place, more] of Object.entries({ "the leader": {}, "an agent": ON_AGENTS })) {
  test(`on ${place}, one new run with the current list follows an unknown outcome`, () => {
    const tier = afterFailure(more);

    tier.start().end(UNKNOWN);
    tier.work(2_000);

    assert.deepEqual(listOf(tier), [A, C]);
    tier.work(10 * MINUTE);
    assert.deepEqual(
      tier.attempts.map(({ attempts }) => attempts),
      [1, 1],
    );
  });

  test(`on ${place}, an hour of failed starts causes few runs and records, and ends with the current list`, () => {
    const tier = afterFailure(more);

    tier.work(60 * MINUTE, NO_SPACE);
    tier.work(MINUTE);

    assert.deepEqual(listOf(tier), [A, C]);
    assert.ok(tier.attempts.length < 100);
    assert.ok(tier.machine.view.runs.size < 6);
    assert.equal(tier.machine.view.events.filter(({ message }) => message.includes("no space")).length, 1);
  });

  test(`on ${place}, a new event does not wait for the backoff, and no older list follows it`, () => {
    const tier = afterFailure(more);
    tier.work(10 * MINUTE, NO_SPACE);

    tier.judge("web", "healthy", [B]);
    tier.work(1_000);
    assert.equal(tier.delivered.length, 2);
    tier.work(10 * MINUTE);

    assert.deepEqual([tier.delivered.length, listOf(tier)], [2, [A, B, C]]);
  });

  test(`on ${place}, a list catches up after a throttle has merged it with transitions`, () => {
    for (const failingMs of [0, 3 * MINUTE]) {
      const trigger: TriggerConfig = {
        ...triggerOf("t", ["state", "nodes"]),
        actions: [SHELL],
        throttleMs: MINUTE,
        ...more,
      };
      const tier = afterFailure(trigger);
      tier.configure(
        clusterOf({ name: "web", nodes: [A, B].map((addr) => nodeOf(addr)), triggers: [trigger] }),
      );
      tier.work(failingMs, NO_SPACE);
      tier.judge("web", "healthy", [B]);
      tier.judge("web", "down", [A]);
      tier.delivered.length = 0;

      tier.work(3 * MINUTE, NO_SPACE);
      tier.work(5 * MINUTE);

      assert.deepEqual(
        tier.delivered.map(({ type, node, allAddrs }) => [type, node, allAddrs]),
        [["nodes", null, [A, B]]],
      );
    }
  });

  test(`on ${place}, a late end repeats an incident's command only if the incident is over`, () => {
    for (const isOver of [false, true]) {
      const tier = afterFailure({ ...more, on: ["incident"] });
      tier.wait(MINUTE);
      const frozen = tier.start();
      frozen.end(UNKNOWN, { isLost: true });
      tier.judge("web", isOver ? "healthy" : "down", isOver ? [B] : [A, C]);
      tier.work(20 * MINUTE);
      const before = tier.attempts.length;

      frozen.end(EMPTY_OUTCOME);
      tier.work(MINUTE);

      assert.equal(tier.attempts.length - before, Number(isOver));
    }
  });

  test(`on ${place}, a command that exits with an error runs once, and one that always hangs is given up`, () => {
    const [exits, hangs] = [afterFailure(more), afterFailure(more)];

    exits.work(10 * MINUTE, EXIT_1);
    hangs.work(60 * MINUTE, { ...failedOutcome("timeout"), position: 0 });

    assert.equal(exits.attempts.length, 1);
    assert.ok(hangs.attempts.length > 1 && hangs.attempts.length < 10);
  });

  test(`on ${place}, a command gets the end of each incident that it reported, despite a backlog`, () => {
    for (const headStartMs of [0, MINUTE]) {
      const tier = afterFailure({ ...more, on: ["incident"] });
      tier.work(headStartMs);

      for (let round = 0; round < 15; round++) {
        if (round > 0) tier.judge("web", "down", [B]);
        tier.wait(MINUTE);
        tier.judge("web", "healthy", [B]);
        tier.wait(20 * MINUTE);
      }
      tier.work(MINUTE);

      const last = new Map(tier.delivered.map(({ incident }) => [incident?.id, incident?.phase]));
      assert.deepEqual([...new Set(last.values())], ["over"]);
      assert.ok(tier.delivered.length < 15);
    }
  });
}

test("a run that was given up and ends after its successor is followed by the current list, once", () => {
  const tier = afterFailure();
  const frozen = tier.start();
  frozen.end(UNKNOWN, { isLost: true });
  tier.judge("web", "healthy", [B]);
  tier.work(MINUTE);

  frozen.end(EMPTY_OUTCOME);
  tier.work(1_000);
  frozen.end(UNKNOWN);
  tier.work(MINUTE);

  assert.deepEqual([listOf(tier), tier.attempts.length], [[A, B, C], 3]);
});

test("a command that fails on a deposed leader is followed by a new run", () => {
  const [run = assert.fail()] = afterFailure().machine.view.runs.values();

  assert.notEqual(planCatchUp(run, { outcome: EXIT_1, actions: [], isDeposed: true, nowMs: 0 }), null);
});

test("a catch-up run keeps the throttle", () => {
  const tier = afterFailure({ throttleMs: MINUTE });

  tier.work(5 * MINUTE, NO_SPACE);

  assert.equal(tier.attempts.length, 5);
});

test("no new run follows for a transition or an opened incident, or below the feature level", () => {
  for (const tier of [
    afterFailure({ on: ["state"] }),
    afterFailure({ on: ["incident"] }),
    afterFailure({}, 22),
  ]) {
    tier.work(10 * MINUTE, UNKNOWN);

    assert.equal(tier.attempts.length, 1);
  }
});
