import assert from "node:assert/strict";
import { test } from "node:test";
import { Redis } from "ioredis";

import { systemClock } from "../../common/async/clock.js";
import { BinaryConnection } from "../redis/backup/binary-connection.js";
import { atEnd } from "../../test/support/at-end.js";
import { aServer, aView } from "../../test/support/failover-views.js";
import { startRedis } from "../../test/support/redis-server.js";
import { ScriptedState } from "../../test/support/scripted-state.js";
import { disconnectStrayClients } from "./stray-clients.js";

test("a former primary's clients are disconnected three times and after a rejected write; other servers keep theirs", async (t) => {
  const server = await startRedis({ config: { replicaof: "127.0.0.1 0" } });
  atEnd(t, () => server.stop());
  const { port } = server;
  // Like DNS for a pod that was just replaced, the address does not lead to the server.
  const addr = `127.0.0.2:${port}`;
  const client = new Redis(port, "127.0.0.1", { retryStrategy: () => 1 }).on("error", () => undefined);
  atEnd(t, () => client.disconnect());
  const [, ownRunId] = /run_id:(\w+)/.exec(await client.info());
  const replica = new ScriptedState(`{cache: {type: redis, nodes: ["${addr}"]}}`);
  const disconnectTimesMs = async (runId) => {
    const times = [];
    let [nowMs, id] = [0, await client.client("ID")];
    const sleep = async (durationMs) => {
      const current = await client.client("ID");
      if (current !== id) times.push(nowMs);
      [nowMs, id] = [nowMs + durationMs, current];
      if (nowMs === 20_000) await client.set("key", "value").catch(() => undefined);
    };
    const viewOf = async () => aView([aServer(addr, { runId }, { ip: "127.0.0.1" })]);
    await disconnectStrayClients(
      { cluster: "cache", addr },
      { replica, viewOf, clock: { ...systemClock, sleep }, signal: t.signal },
    );
    return times;
  };

  await BinaryConnection.use(server.addr, [], async (backup) => {
    assert.deepEqual(await disconnectTimesMs(ownRunId), [250, 2_000, 10_000, 20_000]);
    assert.equal(String(await backup.call("PING")), "PONG", "a running backup keeps its connection");
  });
  await client.acl("SETUSER", "default", "-client|list");
  assert.deepEqual(await disconnectTimesMs(ownRunId), [250, 2_000, 10_000, 20_000]);
  assert.deepEqual(await disconnectTimesMs("another process"), []);
  await client.replicaof("NO", "ONE");
  assert.deepEqual(await disconnectTimesMs(ownRunId), []);
});
