import assert from "node:assert/strict";
import { test } from "node:test";

import type { ApplyOutcome, Bundle, ProxyHealth } from "../../agent/appliers/applier.js";
import type { Clock } from "../../common/async/clock.js";
import { HEALTHY_PROXY, bundleFixture as bundle, outcomeOf } from "../../test/support/delivery-fixtures.js";
import type { ProxySyncStatus } from "./sync-status.js";
import { ProxyDelivery } from "./proxy-delivery.js";

test("a generation is sent once, and its outcome marks the proxy as in sync", () => {
  const { target, sent, settled } = harness();

  target.setBundle(bundle("A"));
  target.setBundle(bundle("A"));
  assert.equal(target.status().state, "pending");
  target.onOutcome(outcome("A"));

  assert.deepEqual(sent, ["A"]);
  assert.deepEqual(
    settled.map((line) => line.state),
    ["converged"],
  );
});

test("a proxy is behind two seconds after the first unconfirmed update", () => {
  const { target, pass } = harness();
  target.setBundle(bundle("A"));
  target.onOutcome(outcome("A"));
  assert.equal(target.status().lagMs, 0);

  target.setBundle(bundle("B"));
  pass(1_500);
  target.setBundle(bundle("C"));
  assert.equal(target.status().state, "pending");
  pass(500);

  assert.deepEqual([target.status().state, target.status().lagMs], ["behind", 2_000]);
});

test("a failed update is retried with exponential backoff of up to 30 s", () => {
  const { target, sent, run, settled } = harness();
  target.setBundle(bundle("A"));

  const waits: number[] = [];
  for (let round = 0; round < 7; round++) {
    target.onOutcome(outcome("A", { error: "disk full", appliedGeneration: "" }));
    waits.push(run());
  }

  assert.deepEqual(waits, [1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000]);
  assert.equal(sent.length, 8);
  assert.equal(settled.at(-1)?.state, "failed");
  assert.equal(settled.at(-1)?.error, "disk full");
});

test("a failed update is retried once when its proxy begins to respond, and not for a proxy that always did", () => {
  const running = { ...HEALTHY_PROXY, traffic: { requests: 0, errors: 0 } };
  const attemptsWith = (...reports: readonly ProxyHealth[]): number => {
    const { target, sent } = harness();
    target.setBundle(bundle("A"));
    for (const health of reports) {
      target.onOutcome(outcome("A", { error: "not running" }));
      target.onHealth(health);
    }
    return sent.length;
  };

  assert.equal(attemptsWith(HEALTHY_PROXY, running, running), 2);
  assert.equal(attemptsWith(HEALTHY_PROXY, HEALTHY_PROXY), 1);
  assert.equal(attemptsWith(running, running), 1);
});

test("a forced reload waits for the update in flight, and its failure stays until a retry succeeds", () => {
  const { target, sent, run } = harness();
  target.setBundle(bundle("A"));

  target.reload();
  target.onOutcome(outcome("A"));
  assert.deepEqual([target.status().state, sent], ["pending", ["A", "A"]]);

  target.onOutcome(outcome("A", { error: "wrong key", method: "refused" }));
  assert.equal(target.status().state, "failed");
  run();
  target.onOutcome(outcome("A"));
  assert.equal(target.status().state, "converged");
});

test("an error that quotes a secret of the files is masked", () => {
  const { target, settled } = harness();
  const text =
    "frontend web\n  http-request set-header Authorization Bearer hunter-1\n  stats auth ops:hunter-2 x\n";
  target.setBundle(bundle("A", { files: [{ role: "config", text }] }));

  target.onOutcome(
    outcome("A", { error: "frontend web: found 'hunter-1' after Bearer, and 'ops:hunter-2'" }),
  );

  assert.equal(settled.at(-1)?.error, "frontend web: found '(secret)' after Bearer, and 'ops:(secret)'");
});

test("the outcome of an older update neither confirms nor fails the newer one", () => {
  const { target, settled } = harness();
  target.setBundle(bundle("A"));
  target.setBundle(bundle("B"));

  target.onOutcome(outcome("A"));

  assert.equal(target.status().state, "pending");
  assert.deepEqual(settled, []);
});

test("returning to a generation while another is in flight sends it again", () => {
  const { target, sent } = harness();
  target.setBundle(bundle("A"));
  target.onOutcome(outcome("A"));
  target.setBundle(bundle("B"));

  target.setBundle(bundle("A"));

  assert.deepEqual(sent, ["A", "B", "A"]);
  assert.equal(target.status().state, "pending");
});

test("an agent that reconnects with the wanted generation is sent nothing", () => {
  const { target, sent } = harness();
  target.setBundle(bundle("A"));
  target.onOutcome(outcome("A"));
  target.onDisconnected();
  const { state, lagMs, error } = target.status();
  assert.deepEqual([state, lagMs], ["unreachable", 0]);
  assert.match(error, /agent is disconnected/);

  target.storeReport(outcome("A"));
  target.onConnected(bundle("A"));

  assert.deepEqual(sent, ["A"]);
  assert.equal(target.status().state, "converged");
});

test("an agent that reconnects with another generation is sent the wanted one", () => {
  const { target, sent } = harness();
  target.setBundle(bundle("A"));
  target.onOutcome(outcome("A"));
  target.onDisconnected();

  target.storeReport(outcome("older"));
  target.onConnected(bundle("A"));

  assert.deepEqual(sent, ["A", "A"]);
});

test("an addition is batched only if the proxy has not missed the removal before it", () => {
  const [removal, addition] = [bundle("removal", { isUrgent: true }), bundle("addition")];
  const isUrgentAfter = (play: (target: ProxyDelivery) => void) => {
    const { target, bundles } = harness();
    target.setBundle(removal);
    play(target);
    return bundles.at(-1)?.isUrgent;
  };

  const cases = {
    applied: isUrgentAfter((target) => {
      target.onOutcome(outcome("removal"));
      target.setBundle(addition);
    }),
    inFlight: isUrgentAfter((target) => target.setBundle(addition)),
    failed: isUrgentAfter((target) => {
      target.onOutcome(outcome("removal", { error: "disk full", appliedGeneration: "" }));
      target.setBundle(addition);
    }),
    reconnected: isUrgentAfter((target) => {
      target.onDisconnected();
      target.onConnected(addition);
    }),
    resentOnReconnect: isUrgentAfter((target) => {
      target.setBundle(addition);
      target.onDisconnected();
      target.onConnected(addition);
    }),
    resentByNewLeader: isUrgentAfter((target) => {
      target.setBundle(addition);
      target.onElected(addition);
    }),
  };

  assert.deepEqual(cases, {
    applied: false,
    inFlight: false,
    failed: true,
    reconnected: true,
    resentOnReconnect: true,
    resentByNewLeader: true,
  });
});

test("the update after a missed failover skips reload_every, once", () => {
  const { target, bundles } = harness();
  target.setBundle(bundle("failover", { isUrgent: true, hasNewPrimary: true }));
  target.onDisconnected();

  target.onConnected(bundle("addition"));
  target.onOutcome(outcome("addition", { error: "rejected" }));
  target.setBundle(bundle("later"));

  assert.deepEqual(
    bundles.map(({ hasNewPrimary = false }) => hasNewPrimary),
    [true, true, false],
  );
});

test("an unconfirmed update is reported as late, then fails and is sent again", () => {
  const { target, sent, settled, run, pass } = harness();
  target.setBundle(bundle("A"));

  pass(10_000);
  assert.equal(run(), 10_000);
  assert.deepEqual(
    settled.map(({ state, error }) => [state, error]),
    [["behind", ""]],
  );
  assert.equal(run(), 50_000);
  assert.equal(target.status().error, "The update was not confirmed within 60 s");
  run();

  assert.deepEqual(sent, ["A", "A"]);
});

test("a proxy that runs a different generation than its file is not in sync", () => {
  const { target } = harness();
  target.setBundle(bundle("A"));

  target.onOutcome(outcome("A", { observedGeneration: "B" }));

  assert.equal(target.status().state, "failed");
});

test("drift is reported and corrected by sending the bundle again", () => {
  const { target, sent, settled } = harness();
  target.setBundle(bundle("A"));
  target.onOutcome(outcome("A"));

  target.onDrift({ appliedGeneration: "X", observedGeneration: "X", error: "" });
  assert.equal(target.status().state, "drifted");
  target.onOutcome(outcome("A"));

  assert.deepEqual(sent, ["A", "A"]);
  assert.deepEqual(
    settled.map((line) => line.state),
    ["converged", "drifted", "converged"],
  );
});

test("an unsolicited report counts as drift only if the proxy was in sync and now differs", () => {
  const { target, sent } = harness();
  target.setBundle(bundle("A"));
  target.onReport(outcome("A", { appliedGeneration: "old" }));
  const early = target.status().state;
  target.onOutcome(outcome("A"));

  target.onReport(outcome("A"));
  const same = target.status().state;
  target.onReport(outcome("A", { observedGeneration: "X" }));

  assert.deepEqual([early, same, target.status().state], ["pending", "converged", "drifted"]);
  assert.deepEqual(sent, ["A", "A"]);
});

function harness() {
  let nowMs = 0;
  const sent: string[] = [];
  const bundles: Bundle[] = [];
  const settled: ProxySyncStatus[] = [];
  let timer: { readonly ms: number; readonly callback: () => void } | null = null;
  const clock: Clock = {
    monotonicMs: () => nowMs,
    wallMs: () => 0,
    sleep: async () => undefined,
    after: (ms, callback) => {
      const mine = { ms, callback };
      timer = mine;
      return () => {
        if (timer === mine) timer = null;
      };
    },
    deadline: (ms, callback) => clock.after(ms, callback),
  };
  const target = new ProxyDelivery({
    target: "agent-1",
    clock,
    random: () => 0.5,
    send: (wanted) => {
      sent.push(wanted.generation);
      bundles.push(wanted);
      return true;
    },
    onSettled: (line) => settled.push(line),
  });
  /** Fires the pending timer and returns its delay. */
  const run = (): number => {
    assert.ok(timer !== null, "no timer waits");
    const { ms, callback } = timer;
    timer = null;
    callback();
    return ms;
  };
  const pass = (ms: number): void => {
    nowMs += ms;
  };
  return { target, sent, bundles, settled, run, pass };
}

function outcome(generation: string, changes: Partial<ApplyOutcome> = {}): ApplyOutcome {
  return outcomeOf(bundle(generation), changes);
}
