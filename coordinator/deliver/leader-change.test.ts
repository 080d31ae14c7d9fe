import assert from "node:assert/strict";
import { test } from "node:test";

import { systemRandom } from "../../common/async/random.js";
import { bundleFixture as bundle, outcomeOf } from "../../test/support/delivery-fixtures.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { ProxyDelivery } from "./proxy-delivery.js";

for (const steps of [["outcome", "election"], ["election", "outcome"], ["election"]]) {
  test(`a new leader undoes a reverted change that its predecessor may have sent: ${steps.join(", ")}`, () => {
    const { target, sent, elect, report } = follower();
    target.setBundle(bundle("B"));
    target.setBundle(bundle("A"));

    for (const step of steps) {
      if (step === "election") elect("A");
      else report("B");
    }

    assert.deepEqual(sent, ["A"]);
    report("A");
    assert.equal(target.status().state, "converged");
  });
}

test("a leader replaces a generation that it has never rendered", () => {
  const { target, sent, elect, report } = follower();
  elect("A");

  report("B");

  assert.deepEqual([sent, target.status().state], [["A"], "pending"]);
});

test("a follower that learns of an update from its outcome first sends nothing when it is elected", () => {
  const { target, sent, elect, report } = follower();

  report("B");
  target.setBundle(bundle("B"));
  elect("B");

  assert.deepEqual([sent, target.status().state], [[], "converged"]);
});

/** A follower's view of a proxy that runs generation A. */
function follower() {
  const sent: string[] = [];
  let isLeader = false;
  const target = new ProxyDelivery({
    target: "a1",
    clock: new VirtualClock(),
    random: systemRandom,
    send: ({ generation }) => isLeader && sent.push(generation) > 0,
    onSettled: () => undefined,
  });
  const report = (generation: string): void => target.onOutcome(outcomeOf(bundle(generation)));
  const elect = (generation: string): void => {
    isLeader = true;
    target.onElected(bundle(generation));
  };
  target.setBundle(bundle("A"));
  report("A");
  return { target, sent, elect, report };
}
