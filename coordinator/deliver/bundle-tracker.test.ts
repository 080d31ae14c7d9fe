import assert from "node:assert/strict";
import { test } from "node:test";

import { haproxyConfig } from "../../test/support/haproxy-views.js";
import { BundleTracker } from "./bundle-tracker.js";

const SETTINGS = haproxyConfig({
  frontends: { writes: { bind: [":6380"], options: [], cluster: "cache", role: "primary" } },
});

/** Returns `isUrgent` and `hasNewPrimary` after the given sequence of rotations. */
function flagsOf(...renderings: readonly (readonly string[])[]): readonly boolean[] {
  const tracker = new BundleTracker();
  for (const nodes of renderings) {
    const rendered = {
      balancer: "edge",
      generation: nodes.join(),
      files: [],
      routable: new Set(nodes),
      warnings: [],
    };
    tracker.update({ kind: "rendered", ...rendered }, SETTINGS, { term: 1, index: 1 });
  }
  return [tracker.bundle?.isUrgent === true, tracker.bundle?.hasNewPrimary === true];
}

test("a new primary is urgent, whether or not the old one left earlier", () => {
  assert.deepEqual(flagsOf(["web/a:80", "writes/a:1"], ["web/a:80", "writes/b:1"]), [true, true]);
  assert.deepEqual(flagsOf(["web/a:80"], ["web/a:80", "writes/b:1"]), [true, true]);
});

test("the first node of an empty backend is urgent although other backends have nodes; a further one is not", () => {
  assert.deepEqual(flagsOf(["writes/a:1"], ["writes/a:1", "web/a:80"]), [true, false]);
  assert.deepEqual(flagsOf(["web/a:80"], ["web/a:80", "web/b:80"]), [false, false]);
});
