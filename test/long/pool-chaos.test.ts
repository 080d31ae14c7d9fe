import assert from "node:assert/strict";
import { test } from "node:test";
import { runPoolChaos } from "../support/pool-chaos.js";

test("a pool is complete again after every kill of a server or an agent", async (t) => {
  const recoveriesMs = await runPoolChaos(t);

  assert.ok(recoveriesMs.length > 0);
  t.diagnostic(`${recoveriesMs.length} kills, slowest recovery: ${Math.round(Math.max(...recoveriesMs))} ms`);
});
