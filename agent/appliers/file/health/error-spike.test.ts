import assert from "node:assert/strict";
import { test } from "node:test";

import { describeErrorSpike, ReloadSpikeWatch } from "./error-spike.js";

test("a high error rate is a spike only if it was low before and enough requests were counted", () => {
  const healthy = { requests: 3_000, errors: 12 };
  assert.equal(
    describeErrorSpike(healthy, { requests: 50, errors: 45 }, "today"),
    "45 of 50 requests failed today, compared with 12 of 3000 before",
  );
  for (const now of [
    { requests: 19, errors: 19 },
    { requests: 100, errors: 49 },
  ])
    assert.equal(describeErrorSpike(healthy, now, "today"), "");
  for (const before of [
    { requests: 0, errors: 0 },
    { requests: 100, errors: 80 },
  ])
    assert.equal(describeErrorSpike(before, { requests: 50, errors: 50 }, "today"), "");
});

for (const [traffic, good, bad, seconds] of [
  ["no requests", 0, 0, 15],
  ["a few good requests", 1, 0, 15],
  ["a few errors among good requests", 5, 1, 15],
  ["many good requests", 30, 0, 2],
] as const)
  test(`a spike ends with the outage, if ${traffic} follow`, () => {
    const run = reloadedProxy();
    assert.match(run(5, 0, 400), /^2000 of 2000 requests failed/);

    assert.equal(run(seconds, good, bad), "");
  });

test("a spike is found and stays at a low request rate", () => {
  const run = reloadedProxy();
  const found = Array.from({ length: 40 }, () => [run(1, 0, 1), run(4, 0, 0)]);

  assert.ok(
    found
      .slice(20)
      .flat()
      .every((text) => text.includes("requests failed")),
  );
});

test("a short outage after much good traffic is not blamed on the reload", () => {
  const run = reloadedProxy();
  run(20, 100, 0);

  assert.equal(run(3, 0, 100), "");
});

/** Returns a function that plays `seconds` of traffic, with these requests per second, and returns the last finding. */
function reloadedProxy(): (seconds: number, good: number, bad: number) => string {
  const watch = new ReloadSpikeWatch();
  watch.observe("old", { requests: 20, errors: 0, atMs: 0 });
  let now = { requests: 0, errors: 0, atMs: 0 };
  return (seconds, good, bad) => {
    let finding = "";
    for (let second = 0; second < seconds; second++) {
      now = { requests: now.requests + good + bad, errors: now.errors + bad, atMs: now.atMs + 1_000 };
      finding = watch.observe("new", now);
    }
    return finding;
  };
}
