/**
 * The scenarios of Redis Sentinel's own test suite, with clusterduck in place of Sentinel.
 * Source of the names: https://github.com/redis/redis/tree/7.0/tests/sentinel/tests
 */
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";

import { until } from "../until.js";
import { waitForReplication, writableServer, waitForPrimary } from "./stage.js";
import type { SentinelScenario } from "./stage.js";

export const SCENARIOS: readonly SentinelScenario[] = [
  {
    name: "basic failover: a crashed primary is replaced, the others are re-pointed, and it returns as a replica",
    play: async ({ servers: [old, ...others], client, restart }) => {
      await old.kill("SIGKILL");
      await waitForReplication(client, others, others);
      await waitForReplication(client, [await restart(old), ...others], others);
    },
  },
  {
    name: "a primary that hangs is replaced",
    play: async ({ servers: [old, ...others], client }) => {
      await old.kill("SIGSTOP");
      await waitForPrimary(client, others);
      await old.kill("SIGCONT");
      await waitForReplication(client, [old, ...others], others);
    },
  },
  {
    name: "a coordinator is dead during the failover",
    play: async ({ tier, servers: [old, ...others], client }) => {
      const leader = await tier.leader();
      const follower = tier.members.find((member) => member !== leader);
      await follower?.program().kill();
      await old.kill("SIGKILL");
      await waitForPrimary(client, others);
      await follower?.start();
    },
  },
  {
    name: "a replica that was absent during the failover is re-pointed when it is back",
    play: async ({ servers: [old, one, two], client, restart }) => {
      await two.kill("SIGKILL");
      await old.kill("SIGKILL");
      await waitForPrimary(client, [one]);
      await waitForReplication(
        client,
        [await restart(two, { config: { replicaof: `127.0.0.1 ${old.port}` } })],
        [one],
      );
    },
  },
  {
    name: "a disabled primary is not replaced until it is enabled again",
    play: async ({ tier, cluster, servers: [old, ...others], client }) => {
      await tier.duckctl("nodes", "disable", cluster, old.addr, "--reason", "test");
      await old.kill("SIGKILL");
      const isDown = async (): Promise<boolean> =>
        /down/.test((await tier.duckctl("nodes", "get", cluster, old.addr)).out);
      await until(isDown, "the disabled primary is down");
      assert.equal(await writableServer(client, others), null);
      await tier.duckctl("nodes", "enable", cluster, old.addr);
      await waitForPrimary(client, others);
    },
  },
  {
    name: "a password is changed on one server after the other, and a failover works in between",
    config: { requirepass: "old", masterauth: "old" },
    check: ", password: [new, old]",
    play: async ({ servers: [old, one, two], client }) => {
      await client(one).config("SET", "requirepass", "new");
      // Fencing closes the connection, so the client needs the new password to reconnect.
      client(one).options.password = "new";
      // The replica with the old password has to log in to the one with the new password.
      await client(two).config("SET", "replica-priority", "0");
      await old.kill("SIGKILL");
      await waitForReplication(client, [one, two], [one]);
    },
  },
  {
    name: "a replica with replica-priority 0 is never promoted",
    play: async ({ servers: [old, one, two], client }) => {
      await client(one).config("SET", "replica-priority", "0");
      await old.kill("SIGKILL");
      assert.equal(await waitForPrimary(client, [one, two]), two);
    },
  },
  {
    name: "manual failover: no write is lost",
    play: async ({ tier, cluster, servers: [old, one, two], client }) => {
      await client(old).set("last", "1");
      const promote = () => tier.duckctl("nodes", "promote", cluster, one.addr);
      const { err } = await promote();
      // The leader was killed before the switchover had changed anything.
      if (err !== "") assert.match(err, /The primary was not changed/);
      if (err !== "") assert.equal((await promote()).err, "");
      assert.equal(await client(one).get("last"), "1");
      await waitForReplication(client, [old, two], [one]);
    },
  },
  {
    name: "a primary that reports itself as a replica is replaced",
    play: async ({ servers, client }) => {
      const [old, one] = servers;
      await client(old).replicaof("127.0.0.1", one.port);
      await waitForReplication(client, servers, servers);
    },
  },
  {
    name: "MISCONF: a primary that cannot save its data is replaced",
    config: { save: "3600 1", "enable-protected-configs": "yes" },
    play: async ({ servers: [old, ...others], client }) => {
      const primary = client(old);
      await primary.config("SET", "dir", "/proc");
      await primary.set("key", "1");
      await primary.bgsave();
      await until(
        () =>
          primary.set("key", "2").then(
            () => false,
            (thrown: Error) => thrown.message.startsWith("MISCONF"),
          ),
        "it refuses writes",
      );
      await waitForPrimary(client, others);
    },
  },
  {
    name: "a primary that restarts with PING renamed is replaced and becomes a replica",
    play: async ({ servers: [old, ...others], client, restart }) => {
      await old.kill("SIGKILL");
      const restarted = await restart(old, { config: { "rename-command": "PING NOBODY-KNOWS" } });
      await waitForReplication(client, [restarted, ...others], others);
    },
  },
  {
    name: "failover works with host names instead of IP addresses",
    host: "localhost",
    play: async ({ servers: [old, ...others], client }) => {
      await old.kill("SIGKILL");
      await waitForReplication(client, others, others);
    },
  },
  {
    name: "failover works for an ACL user with only the documented permissions",
    config: {
      user: "duck on >secret ~* &* -@all +ping +role +info +replicaof +wait +client +config|get +config|set +config|rewrite +psync +replconf",
    },
    check: ", username: duck, password: secret",
    play: async ({ servers: [old, ...others], client }) => {
      await old.kill("SIGKILL");
      await waitForReplication(client, others, others);
    },
  },
  {
    name: "a primary that restarts quickly but loads its data slowly is replaced",
    config: { appendonly: "yes" },
    play: async ({ servers: [old, ...others], client, restart }) => {
      const primary = client(old);
      await primary.call("DEBUG", "POPULATE", "20000");
      await primary.set("last", "1");
      await primary.call("DEBUG", "SET-ACTIVE-EXPIRE", "1");
      await primary.bgrewriteaof();
      await until(
        async () => /aof_rewrite_in_progress:0/.test(await primary.info("persistence")),
        "it has saved",
      );
      await old.kill("SIGKILL");
      const restarted = await restart(old, {
        config: {
          appendonly: "yes",
          "key-load-delay": "100",
          "loading-process-events-interval-bytes": "1024",
        },
      });
      const next = await waitForPrimary(client, others);
      assert.equal(await client(next).get("last"), "1");
      await client(restarted)
        .config("SET", "key-load-delay", "0")
        .catch(() => undefined);
      await waitForReplication(client, [restarted], others);
    },
  },
  {
    name: "failover waits until the coordinators have a quorum again",
    play: async ({ tier, servers: [old, ...others], client }) => {
      const [, ...majority] = tier.members;
      await Promise.all(majority.map((member) => member.program().kill()));
      await old.kill("SIGKILL");
      await delay(5_000);
      assert.equal(await writableServer(client, others), null);
      // Do not wait for startup: the failover, and the next kill that it triggers, may come before the started event.
      for (const member of majority) member.launch();
      await waitForPrimary(client, others);
    },
  },
];
