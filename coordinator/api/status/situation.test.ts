import assert from "node:assert/strict";
import { test } from "node:test";

import { nodeRecord } from "../../../test/support/fake-replica.js";
import { isLate, standingOf } from "./situation.js";

const WEB = { name: "web" } as const;
const MAINTENANCE = { kind: "maintenance", reason: "", untilMs: null } as const;

test("a node that is set aside is counted apart from the others", () => {
  const well = nodeRecord("web", "10.0.0.1:80");
  const aside = nodeRecord("web", "10.0.0.2:80", { overlay: MAINTENANCE });

  const one = standingOf(WEB, [well, aside], 0);
  const none = standingOf(WEB, [aside], 0);

  assert.deepEqual([one.healthy, one.nodes, one.setAside], [1, 1, 1]);
  assert.deepEqual([none.healthy, none.nodes, none.setAside], [0, 0, 1]);
});

test("a proxy is not behind for its silence alone, but for what it does not know", () => {
  const has = isLate({ state: "unreachable", lagMs: 0 });
  const lacks = isLate({ state: "unreachable", lagMs: 5_000 });

  assert.deepEqual([has, lacks], [false, true]);
});
