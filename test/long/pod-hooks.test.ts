/** `agent.probes` and `agent.pre_stop_socket`, with real programs. One agent has both servers, so they stop together. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

import { freePort } from "../support/free-port.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { until } from "../support/until.js";

test("readiness needs no coordinator, and PRE-STOP withdraws a process from switchovers", async (t) => {
  const port = await freePort();
  const redis = await startManagedRedis(t, { agent: `probes: ${port}, pre_stop_socket: hook` });
  const { primary, replica } = redis;
  const get = async (route: string, method = "GET"): Promise<string> => {
    const response = await fetch(`http://127.0.0.1:${port}${route}`, { method });
    return `${response.status} ${await response.text()}`;
  };
  const reports = (pattern: RegExp) =>
    until(async () => pattern.test(await get("/readyz")), `/readyz reports ${pattern}`);
  const hook = (timeout: string) =>
    promisify(execFile)("redis-cli", ["-e", "-s", join(redis.folder, "hook"), "PRE-STOP", timeout], {
      env: { ...process.env, REDISCLI_AUTH: "secret" },
    });
  assert.match(await get("/pre-stop", "POST"), /^404/);
  assert.match(await get("/readyz", "POST"), /^405/);
  await replica.call("CONFIG", "SET", "replica-priority", "0");
  await reports(/replica-priority 0/);

  await redis.stopCoordinator();
  await redis.restartAgent();
  assert.equal(await get("/livez"), "200 ok\n");
  await reports(/^200/);
  await replica.call("CONFIG", "SET", "replica-priority", "100");
  await assert.rejects(hook("200ms"), /not connected to any coordinator/);
  await reports(/^503.*is stopping/s);

  await redis.restartCoordinator();
  await until(
    () =>
      hook("1s").then(
        () => assert.fail("it switched over"),
        (error: Error) => error.message.includes("has no replica"),
      ),
    "the leader refuses the stopping replica",
  );
  assert.ok(await primary.isWritable());

  await replica.kill("SIGKILL");
  await reports(/^503.*is not running/s);
  await replica.start();
  await reports(/^200/);
});
