import assert from "node:assert/strict";
import { test } from "node:test";

import { readRenewals } from "./lease-names.js";
import type { SeenRenewals } from "./lease-names.js";

/** The times from which leases count, if the agent lists these `connection:serial` pairs at 0, 100, 200 ms and so on. */
function leaseStarts(...lists: readonly string[]): readonly number[] {
  let before: SeenRenewals = new Map();
  return lists.flatMap((entry, at) => {
    const [connection, serial] = entry.split(":");
    const list = `id=7 name=clusterduck-leader/x/3/n/${connection}/lease/${serial}/5000 age=9\n`;
    const { seen, leases } = readRenewals(before, list, 100 * at);
    before = seen;
    return leases.map(({ askedMs }) => askedMs);
  });
}

test("a renewal counts from the last list that lacked the one before it", () => {
  assert.deepEqual(leaseStarts("1:4", "1:4", "1:6", "1:7", "1:8"), [100, 200]);
});

test("a name that stays, or a single late renewal, grants no lease", () => {
  assert.deepEqual(leaseStarts("1:4", "1:4", "1:5", "1:5"), []);
});

test("renewals on different connections do not add up", () => {
  assert.deepEqual(leaseStarts("1:4", "2:6", "3:8"), []);
});
