import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../common/clock.js";
import { RedisServer } from "../../checks/redis/redis-server.js";
import type { RedisLine } from "../../redis/resp/connection.js";
import { handOver } from "./hand-over.js";

function server(addr: string, role: readonly unknown[], lineage: string, sent: string[]): RedisServer {
  const line: RedisLine = {
    ...{ isOpen: true, isEnded: false, password: undefined },
    open: async () => undefined,
    send: async (name, args) => {
      sent.push([addr, name, ...args].join(" "));
      if (name === "ROLE") return [...role] as never;
      return name === "INFO" ? `master_replid:${lineage}\r\nmaster_repl_offset:1` : "OK";
    },
    destroy: () => undefined,
  };
  return new RedisServer({ addr, checks: [], clock: systemClock, isSilent: false, connect: () => line });
}

test("a replica is not refused for an answer that lay unread while we stood still", async () => {
  const from = server("a:1", ["master", 80, []], "x", []);
  const role = ["slave", "a", 1, "connected", 70];
  const to = server("b:1", role, "x", []);
  let nowMs = 0;
  const ask = to.role.bind(to);
  to.role = async () => {
    const answer = await ask();
    [role[4], nowMs] = [80, 1_100];
    return answer;
  };
  const clock = { ...systemClock, monotonicMs: () => nowMs };

  const onFollowing = () => assert.fail("it has come so far");
  await assert.rejects(
    handOver(from, to, { clock, confirm: async () => undefined, onFollowing }),
    /come so far/,
  );
});

test("a replica of somebody else takes over from nobody, however far it is", async () => {
  const sent: string[] = [];
  const from = server("a:1", ["master", 80, []], "x", sent);
  const to = server("b:1", ["slave", "c", 1, "connected", 159], "y", sent);

  const options = { clock: systemClock, confirm: async () => undefined, onFollowing: () => undefined };
  await assert.rejects(handOver(from, to, options), /b:1 is not in sync with a:1/);

  assert.ok(!sent.some((command) => command.includes("REPLICAOF")), sent.join());
  assert.equal(sent.at(-1), "a:1 CLIENT UNPAUSE");
});
