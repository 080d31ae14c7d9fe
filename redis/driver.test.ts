import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../common/clock.js";
import { atEnd } from "../test/support/at-end.js";
import { startRedis } from "../test/support/redis-server.js";
import { until } from "../test/support/until.js";
import { RedisDriver } from "./driver.js";

test("a command is never sent to a process that started after the last status", async (t) => {
  const config = { replicaof: "127.0.0.1 0" };
  const first = await startRedis({ config });
  atEnd(t, () => first.stop());
  let isLost = false;
  const onLoss = (): void => void (isLost = true);
  const driver = new RedisDriver({
    addr: first.addr,
    checks: [],
    clock: systemClock,
    timeoutMs: null,
    onLoss,
  });
  atEnd(t, () => driver.close());
  const before = await driver.status();

  await first.kill("SIGKILL");
  const second = await startRedis({ port: first.port, config });
  atEnd(t, () => second.stop());
  await until(() => isLost, "the connection is closed");

  await assert.rejects(driver.promote(), { code: "UNREACHABLE" });
  const after = await driver.status();
  assert.notEqual(after.runId, before.runId);
  assert.equal(after.role, "fenced");
});

for (const [why, config, canChangeRole] of [
  ["REPLICAOF is renamed", { "rename-command": "REPLICAOF hidden" }, true],
  ["the ACL allows only SLAVEOF", { user: "default on nopass +info +ping +slaveof" }, true],
  ["the ACL allows neither command", { user: "default on nopass +info +ping" }, false],
] as const)
  test(`a primary ${canChangeRole ? "is" : "cannot be"} fenced when ${why}, and probing that changes nothing`, async (t) => {
    const server = await startRedis({ config });
    atEnd(t, () => server.stop());
    const driver = new RedisDriver({ addr: server.addr, checks: [], clock: systemClock, timeoutMs: null });
    atEnd(t, () => driver.close());
    await driver.status();

    assert.equal(await driver.canChangeRole(), canChangeRole);
    assert.equal((await driver.status()).role, "primary");

    const fenced = driver.fence({ hasRestarted: true });
    if (canChangeRole) await fenced;
    else await assert.rejects(fenced, { code: "CONFLICT", hint: /\+replicaof/ });
    assert.equal((await driver.status()).role, canChangeRole ? "fenced" : "primary");
  });
