import assert from "node:assert/strict";
import { test } from "node:test";

import { nodeRecord } from "../../../test/support/fake-replica.js";
import { isProxyLagging, clusterHealthOf } from "./headline-input.js";

const WEB = { name: "web" } as const;
const MAINTENANCE = { kind: "maintenance", reason: "", untilMs: null } as const;

test("a node that is set aside is counted apart from the others", () => {
  const healthy = nodeRecord("web", "10.0.0.1:80");
  const aside = nodeRecord("web", "10.0.0.2:80", { overlay: MAINTENANCE });

  const one = clusterHealthOf(WEB, [healthy, aside], 0);
  const none = clusterHealthOf(WEB, [aside], 0);

  assert.deepEqual([one.healthy, one.nodes, one.setAside], [1, 1, 1]);
  assert.deepEqual([none.healthy, none.nodes, none.setAside], [0, 0, 1]);
});

test("an unreachable proxy is lagging only if it has missed an update", () => {
  const upToDate = isProxyLagging({ state: "unreachable", lagMs: 0 });
  const outdated = isProxyLagging({ state: "unreachable", lagMs: 5_000 });

  assert.deepEqual([upToDate, outdated], [false, true]);
});
