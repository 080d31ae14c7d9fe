/** A sample may update figures, but never hide a change. Runs against a real server. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Redis } from "ioredis";

import { parseInfo } from "../../common/redis/info-text.js";
import { SAMPLED_SECTIONS, Sampler } from "../../modules/redis/client/sampler.js";
import { parseStatus } from "../../common/redis/status.js";
import { atEnd } from "../support/at-end.js";
import { freePort } from "../support/free-port.js";
import { startRedis } from "../support/redis-server.js";

test("a sample follows writes, and gives up after any other change", async (t) => {
  const server = await startRedis({ waitFor: "ready" });
  atEnd(t, () => server.stop());
  const client = new Redis(server.port, "127.0.0.1");
  atEnd(t, async () => client.disconnect());
  const sampleAfter = async (name: string, ...args: readonly string[]) => {
    const fields = parseInfo(await client.info());
    const status = parseStatus(fields);
    const sampler = Sampler.after(fields, status, status.source) ?? assert.fail("needs Redis 7");
    await client.call(name, ...args);
    return sampler.read(await client.info(...SAMPLED_SECTIONS));
  };

  assert.equal((await sampleAfter("MSET", "a", "1", "b", "2"))?.keys, 2);
  assert.equal((await sampleAfter("FLUSHALL"))?.keys, 0);
  for (const [name, ...args] of [
    ["CONFIG", "SET", "appendonly", "yes"],
    ["CONFIG", "SET", "appendonly", "no"],
    ["REPLICAOF", "127.0.0.1", String(await freePort())],
    ["REPLICAOF", "127.0.0.1", String(await freePort())],
    ["CONFIG", "SET", "replica-priority", "0"],
    ["CONFIG", "SET", "replica-read-only", "no"],
    ["REPLICAOF", "NO", "ONE"],
  ])
    assert.equal(await sampleAfter(name, ...args), null, `${name} ${args.join(" ")}`);
});

test("servers whose INFO takes only one section are not sampled", () => {
  const fields = parseInfo("redis_version:6.2.14\r\nrole:master\r\n");

  assert.equal(Sampler.after(fields, parseStatus(fields), ""), null);
});
