/** The problems of Redis failover, from their appearance, through their hints, to a writable primary. */
import assert from "node:assert/strict";
import { describe } from "node:test";

import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { followHint, problemAppears, problemClears } from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { startProblemTier } from "../support/problem-tier.js";
import { send, start, untilReplicates } from "../support/readiness.js";

const FENCED = { replicaof: "127.0.0.1 0" };

function clusterOf(addrs: readonly string[], keys: string, login = ""): string {
  const checks = `[{type: info, require_role: primary, every: 100ms, timeout: 5s, ${login}}]`;
  return `clusters: {cache: {type: redis, nodes: ${JSON.stringify(addrs)}, health_checks: ${checks}, ${keys}}}`;
}

// These tests mostly wait for timers.
void describe("failover problems", { concurrency: true }, () => {
  longTest(
    "a missing server, a server listed twice, and a primary that is fenced in manual mode",
    async (t) => {
      const [one, two] = [await start(t, FENCED), await start(t, FENCED)];
      const addrs = [one.addr, two.addr];
      const policy = "failover_policy: {bootstrap_expect: 3}";
      const tier = await startProblemTier(t, clusterOf([], `failover: auto, ${policy}`), true);
      for (const addr of addrs) await succeed(tier, "nodes", "add", "cache", addr);

      await followHint(tier, /only 2 of 3 servers responded/, { fill: { ADDR: one.addr } });
      await untilReplicates(two, one);
      await problemClears(tier);

      await succeed(tier, "nodes", "add", "cache", `localhost:${two.port}`);
      await followHint(tier, /is the same Redis server as/);
      await problemClears(tier);

      await tier.apply(clusterOf([], policy));
      await send(one, "REPLICAOF", "127.0.0.1", "0");
      await followHint(tier, /is fenced, and stays so/);
      assert.equal(await send(one, "SET", "key", "1"), "OK");
      await problemClears(tier);
    },
  );

  longTest("bootstrap_expect ends when the missing server starts", async (t) => {
    const [one, port] = [await start(t, FENCED), await freePort()];
    const addrs = [one.addr, `127.0.0.1:${port}`];
    const keys = "failover: auto, failover_policy: {bootstrap_expect: 2}";
    const tier = await startProblemTier(t, clusterOf(addrs, keys), true);

    const { hint } = await problemAppears(tier, /only 1 of 2 servers responded/);
    assert.match(hint, /^Start the missing servers/);
    await start(t, FENCED, { port });

    await problemClears(tier);
  });

  longTest(
    "a rejected command names its last and next attempt, and its hint grants the rights",
    async (t) => {
      const primary = await start(t, { user: "duck on >secret ~* &* +@all" });
      const other = await start(t, { user: "duck on >secret ~* &* +@all -replicaof -slaveof" });
      await send(primary, "SET", "key", "1");
      const yaml = clusterOf(
        [primary.addr, other.addr],
        "failover: auto",
        "username: duck, password: secret",
      );
      const tier = await startProblemTier(t, yaml, true);

      const { message, hint } = await problemAppears(tier, /rejected (REPLICAOF|SLAVEOF)/);
      assert.match(message, /NOPERM.*last attempt at [\d:]+ UTC, next at [\d:]+ UTC/);
      const [, ...args] = (/ACL SETUSER [^`]*/.exec(hint)?.[0] ?? "").replace("NAME", "duck").split(" ");
      await send(other, "ACL", ...args);

      await untilReplicates(other, primary);
      // The readiness checks in the status follow within 10 s. This command updates them now.
      await tier.duckctl("failovers", "check", "cache");
      await problemClears(tier);
    },
  );

  longTest("the hint for a hung primary without failover leads to a writable one", async (t) => {
    const primary = await start(t);
    const replica = await start(t, { replicaof: `127.0.0.1 ${primary.port}` });
    await send(primary, "SET", "key", "1");
    await untilReplicates(replica, primary);
    const yaml = clusterOf([primary.addr, replica.addr], "").replace("timeout: 5s", "timeout: 1s");
    const tier = await startProblemTier(t, yaml);
    await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");

    await primary.kill("SIGSTOP");
    await followHint(tier, /No (healthy primary|primary is available)/, {
      only: /--force/,
      before: async ({ hint }) => {
        assert.match(hint, /^Restore the connection.*stop the old primary/);
        await primary.kill("SIGKILL");
      },
    });

    assert.equal(await send(replica, "INCR", "key"), "2");
    await start(t, FENCED, { port: primary.port });
    await problemClears(tier);
  });
});
