import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../common/clock.js";
import { ConnectionError } from "../../redis/resp/connection-error.js";
import type { RedisLine } from "../../redis/resp/connection.js";
import { RedisServer } from "./redis-server.js";

/** Its connections meet these starts, one after the other; it has been asked once, and has hung up since. */
async function afterHangUp(runs: readonly string[]) {
  const sent: string[] = [];
  let [made, ended] = [0, 0];
  const connect = (): RedisLine => {
    const number = made++;
    return {
      ...{ isOpen: true, isEnded: false, password: undefined },
      open: async () => undefined,
      send: async (name) => {
        if (number < ended) throw new ConnectionError("closed", "the service closed the connection");
        sent.push(name);
        return name === "INFO" ? `run_id:${runs[number]}` : ["master", 1, []];
      },
      destroy: () => undefined,
    };
  };
  const server = new RedisServer({ addr: "a:1", checks: [], clock: systemClock, isSilent: false, connect });
  await server.role();
  ended++;
  return { server, sent };
}

test("a server that has hung up is asked again, but given no command again", async () => {
  const { server, sent } = await afterHangUp(["one", "one"]);

  await assert.rejects(server.lead(), /closed the connection/);
  const roles = await Promise.all([server.role(), server.role()]);

  assert.deepEqual(
    roles.map(({ kind }) => kind),
    ["primary", "primary"],
  );
  assert.ok(!sent.includes("REPLICAOF"));
});

test("a server that has started since it was asked, or may have, is not promoted on what it said before", async () => {
  for (const runs of [
    ["one", "two"],
    ["", ""],
  ]) {
    const { server, sent } = await afterHangUp(runs);

    await assert.rejects(server.role(), { code: "UNREACHABLE" });
    await assert.rejects(server.lead(), { code: "UNREACHABLE" });

    assert.ok(!sent.includes("REPLICAOF"));
  }
});
