import assert from "node:assert/strict";
import { test } from "node:test";
import { Redis } from "ioredis";

import { atEnd } from "../../test/support/at-end.js";
import { startRedis } from "../../test/support/redis-server.js";
import { until } from "../../test/support/until.js";
import { parseInfo } from "./info-text.js";
import { findRedisProcess } from "./find-process.js";

test("a running script, a stopped process and a sleeping process are distinguished", async (t) => {
  const server = await startRedis();
  atEnd(t, () => server.stop());
  const client = new Redis(server.port, "127.0.0.1", { retryStrategy: () => null }).on(
    "error",
    () => undefined,
  );
  atEnd(t, () => client.disconnect());
  const fields = parseInfo(await client.info("server"));
  const process = (await findRedisProcess(fields)) ?? assert.fail("the process is not found");

  await until(() => process.activity() === "stuck", "it sleeps");
  void client.eval("while true do end", 0).catch(() => undefined);
  await until(() => process.activity() === "busy", "it runs the script");
  await server.kill("SIGSTOP");
  await until(() => process.activity() === "stopped", "it is stopped");

  assert.equal(
    await findRedisProcess(new Map([...fields, ["uptime_in_seconds", "86400"], ["tcp_port", "1"]])),
    null,
  );
  assert.equal(process.hasExited?.(), false);
  await server.kill("SIGKILL");
  assert.equal(process.hasExited?.(), true);
});
