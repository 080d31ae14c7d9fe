import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { aServer, aView } from "../../../../test/support/failover-views.js";
import { MinReplicasReader } from "./min-replicas.js";

/** Whether `min-replicas-to-write 1` counts as a fence, if "b:1" is in sync and the primary also lists `listed`. */
async function isFence(listed, other) {
  const onlineReplicas = ["b:1", listed].map((addr) => ({ addr, isActive: true }));
  const primary = aServer("a:1", { role: "primary", goodReplicas: 1, onlineReplicas });
  const view = aView([primary, aServer("b:1", { source: "a:1", isLinkUp: true }), other]);
  const [reader, driver] = [new MinReplicasReader(), { getConfig: async () => "1" }];
  reader.observe(view, primary, driver);
  await setImmediate();
  return reader.observe(view, primary, driver) !== undefined;
}

const failing = (addr, kind) => aServer(addr, null, { failure: { kind, message: "" } });

test("a silent node is no unknown replica", async () => {
  assert.equal(await isFence("c:1", failing("c:1", "silent")), true);
});

test("a replica that the gate would overlook could keep the primary writable", async () => {
  assert.equal(await isFence("c:1", failing("c:1", "refused")), false);
  assert.equal(await isFence("stranger:1", failing("c:1", "silent")), false);
  assert.equal(await isFence("stranger:1", { ...failing("alias:1", "duplicate"), ip: "b" }), false);
});
