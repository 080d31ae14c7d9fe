import assert from "node:assert/strict";
import { rm, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";
import type { HealthCheck } from "../../agent/checks/check.js";
import { createBasicCheck } from "../../agent/checks/redis/basic.js";
import { FRESH_EVERY_RUNS } from "../../agent/checks/redis/fresh-probe.js";
import { createInfoCheck } from "../../agent/checks/redis/info.js";
import { systemClock } from "../../common/async/clock.js";
import type { JsonObject } from "../../common/config/json.js";
import { withDeadline } from "../../common/async/deadline.js";
import { parseAddress } from "../../common/model/address.js";
import type { Observation } from "../../common/model/observation.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { runAndAbort, makeCheck, summary } from "../support/check-context.js";
import { longTest } from "../support/effort.js";
import { startFakeServer } from "../support/fake-server.js";
import { freePort } from "../support/free-port.js";
import { startRedis, type RedisServer, type RedisServerOptions } from "../support/redis-server.js";
import { until } from "../support/until.js";

/** Long enough for a responsive server on a busy machine. */
const TIMEOUT_MS = 2_000;

async function server(t: TestContext, options: RedisServerOptions = {}): Promise<RedisServer> {
  const redis = await startRedis(options);
  atEnd(t, () => redis.stop());
  return redis;
}

function client(t: TestContext, redis: RedisServer, password?: string): Redis {
  const admin = new Redis({
    port: redis.port,
    host: "127.0.0.1",
    enableReadyCheck: false,
    ...(password === undefined ? {} : { password }),
  });
  admin.on("error", () => undefined);
  atEnd(t, () => admin.disconnect());
  return admin;
}

function check(
  t: TestContext,
  type: "basic" | "info",
  addr: string,
  options: JsonObject,
  onConnectionLost?: () => void,
) {
  const create = type === "basic" ? createBasicCheck : createInfoCheck;
  return makeCheck(t, create, {
    type,
    address: parseAddress(addr),
    options,
    timeoutMs: TIMEOUT_MS,
    onConnectionLost,
  });
}

/** @param limitMs For a run that is expected to time out, and whose latency is compared with the limit. */
function run(checker: HealthCheck, limitMs?: number): Promise<Observation> {
  if (limitMs !== undefined) return checker.run(AbortSignal.timeout(limitMs));
  return withDeadline(systemClock, TIMEOUT_MS, (signal) => checker.run(signal));
}

function warningsOf(observation: Observation): string {
  return "warnings" in observation ? (observation.warnings?.join() ?? "") : "";
}

test("info needs no command but INFO, and does not repeat the denied ones", async (t) => {
  const forbidden = await server(t, { config: { user: "limited on >secret +info" } });
  const renamed = await server(t, { config: { "rename-command": ['PING ""', 'ROLE ""'] } });
  const limited = check(t, "info", forbidden.addr, {
    username: "limited",
    password: "secret",
    max_lag: "30s",
  });
  const admin = client(t, forbidden);

  const first = await run(limited);
  await admin.call("ACL", "LOG", "RESET");
  const second = await run(limited);
  const withoutPing = await run(check(t, "info", renamed.addr, { require_role: "primary" }));

  assert.deepEqual([first.outcome, second.outcome, withoutPing.outcome], ["passed", "passed", "passed"]);
  assert.deepEqual(await admin.call("ACL", "LOG"), []);
});

test("a command that is renamed or does not fit the data passes with a warning, using a fallback command", async (t) => {
  const renamed = await server(t, { config: { "rename-command": ["INFO x", "SET y", "ROLE z"] } });
  const primary = await server(t);
  await client(t, primary).call("LPUSH", "list", "1");
  const cases: readonly (readonly ["basic" | "info", string, JsonObject, RegExp])[] = [
    ["info", renamed.addr, {}, /the server rejects INFO.*unknown command/],
    ["info", renamed.addr, { require_role: "primary" }, /the server rejects INFO/],
    ["basic", renamed.addr, { commands: [["SET", "x", "y"]] }, /only PING is checked.*unknown command/],
    ["basic", primary.addr, { commands: [["PING"], ["GET", "list"]] }, /WRONGTYPE.*GET/],
    ["basic", primary.addr, { commands: [["GET"]] }, /wrong number of arguments/],
  ];

  for (const [type, addr, options, warning] of cases) {
    const seen = await run(check(t, type, addr, options));

    assert.equal(summary(seen), "passed", JSON.stringify(seen));
    assert.equal(seen.facts?.role, "primary");
    assert.match(warningsOf(seen), warning);
  }
});

test("a proxy that closes the connection on unknown commands, as twemproxy does, is checked with PING only", async (t) => {
  const proxy = await startFakeServer((socket) =>
    socket.on("data", (data) => {
      const names = data.toString().match(/(?<=^\*\d+\r\n\$\d+\r\n)\w+/gm) ?? [];
      for (const name of names) {
        if (name === "PING") socket.write("+PONG\r\n");
        else return socket.destroy();
      }
    }),
  );
  atEnd(t, () => proxy.stop());
  for (const type of ["basic", "info"] as const) {
    const checker = check(t, type, proxy.addr, {});

    const seen = [await run(checker), await run(checker)];

    assert.deepEqual(seen.map(summary), ["passed", "passed"], JSON.stringify(seen));
    assert.match(warningsOf(seen[1] as Observation), type === "info" ? /Use type: basic/ : /^$/);
    if (type === "basic") assert.equal(proxy.sockets.size, 1);
    checker.close();
    await until(() => proxy.sockets.size === 0, "the check has left");
  }
});

test("a Redis server that closes one new connection, as it does on a role change, is not permanently treated as a proxy", async (t) => {
  const redis = await server(t);
  let isHangingUp = true;
  const relay = await startFakeServer((socket) => {
    const through = connect(redis.port, "127.0.0.1").on("error", () => undefined);
    socket.on("close", () => through.destroy());
    if (isHangingUp) socket.once("data", () => socket.destroy());
    else socket.pipe(through).pipe(socket);
    isHangingUp = false;
  });
  atEnd(t, () => relay.stop());
  const checker = check(t, "info", relay.addr, { require_role: "primary" });
  await run(checker);

  const seen = await run(checker);

  assert.equal(summary(seen), "passed", JSON.stringify(seen));
  assert.equal(seen.facts?.role, "primary");
});

test("a replica that rejects INFO and loses its primary is degraded, based on its other replies", async (t) => {
  const primary = await server(t);
  const replica = await server(t, {
    config: {
      "rename-command": "INFO x",
      replicaof: `127.0.0.1 ${primary.port}`,
      "replica-serve-stale-data": "no",
      "repl-diskless-sync-delay": "0",
    },
  });
  const checker = check(t, "info", replica.addr, {});
  await until(async () => summary(await run(checker)) === "passed", "the replica had synchronised");

  await primary.kill("SIGKILL");

  await until(async () => summary(await run(checker)) === "degraded/staleReplica", "the lost link showed");
});

test("Redis Cluster primaries pass even when they redirect writes to another node", async (t) => {
  const config = { "cluster-enabled": "yes", "cluster-port": "0" };
  const [one, two] = [await clusterNode(t, config), await clusterNode(t, config)];
  const admin = client(t, one);
  await admin.call("CLUSTER", "ADDSLOTSRANGE", "0", "8191");
  await admin.call("CLUSTER", "MEET", "127.0.0.1", String(two.port), String(two.bus));
  const other = client(t, two);
  const isReady = async (of: Redis) => String(await of.call("CLUSTER", "INFO")).includes("cluster_state:ok");
  await other.call("CLUSTER", "ADDSLOTSRANGE", "8192", "16383");
  await until(async () => (await isReady(admin)) && isReady(other), "both nodes saw the cluster whole");
  const options = {
    commands: [
      ["SET", "x", "y"],
      ["SET", "b", "y"],
    ],
  };

  for (const { addr } of [one, two]) {
    const seen = await run(check(t, "basic", addr, options));
    assert.equal(summary(seen), "passed", JSON.stringify(seen));
    assert.equal(seen.facts?.role, "primary");
  }
});

async function clusterNode(t: TestContext, config: Record<string, string>) {
  const bus = await freePort();
  return { ...(await server(t, { config: { ...config, "cluster-port": String(bus) } })), bus };
}

test("basic passes on a healthy server and keeps one named connection", async (t) => {
  const redis = await server(t);
  const admin = client(t, redis);
  const checker = check(t, "basic", redis.addr, {});

  const seen = [await run(checker), await run(checker), await run(checker)];

  assert.deepEqual(seen.map(summary), ["passed", "passed", "passed"]);
  const clients = (await admin.call("CLIENT", "LIST")) as string;
  assert.equal(clients.split("name=clusterduck-check").length - 1, 1);
});

test("basic works over a unix socket", async (t) => {
  const redis = await server(t);
  const checker = check(t, "basic", `unix:${redis.socketPath}`, {});

  assert.equal(summary(await run(checker)), "passed");
});

test("basic compares replies with what is expected, and names the first command that fails", async (t) => {
  const redis = await server(t);
  const cases: readonly (readonly [JsonObject, string, RegExp?])[] = [
    [{ commands: [["SET", "x", "y"], { command: "GET x", expect: "y" }] }, "passed"],
    [{ commands: [{ command: ["INCR", "n"], expect: { type: "integer" } }] }, "passed"],
    [{ commands: [{ command: ["GET", "nothing"], expect: { type: "nil" } }] }, "passed"],
    [{ commands: [{ command: ["hgetall", "nothing"], expect: { type: "array" } }] }, "passed"],
    [{ commands: [{ command: ["PING"], expect: { regex: "^PO" } }] }, "passed"],
    [
      { commands: [["PING"], { command: ["GET", "x"], expect: "z" }] },
      "failed/mismatch",
      /GET.*expected "z", got "y"/,
    ],
    [{ commands: [{ command: ["PING"], expect: { regex: "^X" } }] }, "failed/mismatch", /PONG/],
    [{ commands: [["EVAL", "return redis.error_reply('UNWELL')", "0"]] }, "failed/mismatch", /UNWELL/],
    [{ commands: [["PING"]], database: 99 }, "inconclusive/mismatch", /index is out of range/],
  ];
  for (const [options, expected, detail] of cases) {
    const seen = await run(check(t, "basic", redis.addr, options));

    assert.equal(summary(seen), expected, JSON.stringify(options));
    if (detail !== undefined && seen.outcome !== "passed") assert.match(seen.detail, detail);
  }
});

test("a closed port fails as refused, and so does a killed server in the first run after the kill", async (t) => {
  const closedPort = check(t, "basic", `127.0.0.1:${await freePort()}`, {});
  assert.equal(summary(await run(closedPort)), "failed/refused");

  const redis = await server(t);
  let losses = 0;
  const checker = check(t, "basic", redis.addr, {}, () => losses++);
  assert.equal(summary(await run(checker)), "passed");
  await redis.kill("SIGKILL");
  await until(() => losses === 1, "the loss of the idle connection is reported");

  assert.equal(summary(await run(checker)), "failed/refused");
});

test("a connection that the server dropped between runs is replaced within the run", async (t) => {
  const redis = await server(t);
  const admin = client(t, redis);
  const checker = check(t, "basic", redis.addr, {});
  assert.equal(summary(await run(checker)), "passed");

  await admin.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");

  assert.equal(summary(await run(checker)), "passed");
});

test("a paused server times out, also in overlapping runs, and passes again when it resumes", async (t) => {
  const redis = await server(t);
  const checker = check(t, "basic", redis.addr, {});
  assert.equal(summary(await run(checker)), "passed");
  await redis.kill("SIGSTOP");

  const seen = await Promise.all(Array.from({ length: 3 }, () => runAndAbort(checker, 500)));
  await redis.kill("SIGCONT");

  assert.deepEqual(seen.map(summary), ["failed/timedOut", "failed/timedOut", "failed/timedOut"]);
  assert.equal(summary(await run(checker)), "passed");
});

test("a hung server is reported as timed out, never as closed, however many runs overlap", async (t) => {
  const redis = await server(t);
  const checker = check(t, "basic", redis.addr, { commands: [["SET", "x", "y"]] });
  assert.equal(summary(await run(checker)), "passed");
  await redis.kill("SIGSTOP");

  // Each run starts before the previous one ends, as happens when a node is unresponsive.
  const runs = Array.from({ length: 8 }, async (_, turn) => {
    await delay(turn * 50);
    return run(checker, 300);
  });

  for (const seen of await Promise.all(runs)) {
    assert.equal(summary(seen), "failed/timedOut");
    assert.match("detail" in seen ? seen.detail : "", /timed out waiting for a response/);
  }
});

test("a newly required password that the check lacks is a warning while the existing connection works", async (t) => {
  const redis = await server(t);
  const checker = check(t, "basic", redis.addr, {});
  assert.equal(summary(await run(checker)), "passed");
  await client(t, redis).call("CONFIG", "SET", "requirepass", "new");

  await until(async () => {
    const seen = await run(checker);
    assert.equal(summary(seen), "passed");
    return "warnings" in seen && /requires a password for new connections/.test(seen.warnings?.join() ?? "");
  }, "the warning came");
});

for (const isReconnected of [false, true])
  test(`the warning about a new password ends with that password (${isReconnected ? "new" : "same"} connection)`, async (t) => {
    const redis = await server(t);
    const [checker, admin] = [check(t, "basic", redis.addr, {}), client(t, redis)];
    const hasWarning = async () => "warnings" in (await run(checker));
    await run(checker);
    await admin.call("CONFIG", "SET", "requirepass", "new");
    if (isReconnected) {
      await admin.call("CLIENT", "KILL", "TYPE", "normal");
      await run(checker);
    } else await until(hasWarning, "the warning appears");

    await admin.call("CONFIG", "SET", "requirepass", "");
    let runs = 0;
    for (; await hasWarning(); runs++) await delay(100);

    assert.ok(runs < 15, `the warning outlived its cause by ${runs} checks`);
  });

test("wrong or missing credentials are inconclusive; right ones pass, from a file too, also after a rotation", async (t) => {
  const redis = await server(t, { config: { requirepass: "old" } });
  const admin = client(t, redis, "old");
  await admin.call("ACL", "SETUSER", "limited", "on", ">secret", "+ping");
  const dir = await temporaryFolder(t, "duck-secret-");
  const file = join(dir, "password");
  await writeFile(file, "old\n");
  const byFile = check(t, "basic", redis.addr, { password_file: file });

  assert.equal(summary(await run(check(t, "basic", redis.addr, {}))), "inconclusive/auth");
  assert.equal(summary(await run(check(t, "basic", redis.addr, { password: "wrong" }))), "inconclusive/auth");
  assert.equal(summary(await run(check(t, "basic", redis.addr, { password: "old" }))), "passed");
  const limited = { username: "limited", password: "secret" };
  assert.equal(summary(await run(check(t, "basic", redis.addr, limited))), "passed");
  const restricted = await run(check(t, "info", redis.addr, limited));
  assert.equal(summary(restricted), "passed");
  assert.match(warningsOf(restricted), /the server rejects INFO.*NOPERM/);
  assert.equal(summary(await run(byFile)), "passed");

  await admin.call("CONFIG", "SET", "requirepass", "new");
  await writeFile(file, "new\n");
  await admin.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");
  assert.equal(summary(await run(byFile)), "passed");

  const unreadable = await run(check(t, "basic", redis.addr, { password_file: join(dir, "none") }));
  assert.equal(summary(unreadable), "inconclusive/internal");
});

test("with two passwords configured, a server that accepts either one passes, and use of the old one is a warning", async (t) => {
  const redis = await server(t, { config: { requirepass: "old" } });
  const both = check(t, "basic", redis.addr, { password: ["new", "old"] });
  assert.match(warningsOf(await run(both)), /still accepts an older one/);

  await client(t, redis, "old").call("CONFIG", "SET", "requirepass", "new");

  await until(async () => {
    const seen = await run(both);
    assert.equal(summary(seen), "passed");
    return warningsOf(seen) === "";
  }, "the warning is gone");
  const byFile = join(await temporaryFolder(t, "duck-secret-"), "password");
  await writeFile(byFile, "newest\nnew\n");
  assert.match(
    warningsOf(await run(check(t, "info", redis.addr, { password_file: byFile }))),
    /still accepts an older one/,
  );
});

test("a password that the server does not need is a warning", async (t) => {
  const redis = await server(t);

  const seen = await run(check(t, "basic", redis.addr, { password: "needless" }));

  assert.equal(seen.outcome, "passed");
  assert.match(seen.outcome === "passed" ? (seen.warnings?.join() ?? "") : "", /requires none/);
});

test("OOM and NOREPLICAS are degraded as not writable, but a read-only replica passes as standby", async (t) => {
  const full = await server(t, { config: { maxmemory: "1mb", "maxmemory-policy": "noeviction" } });
  const withoutReplicas = await server(t, { config: { "min-replicas-to-write": "1" } });
  const replica = await server(t, { config: { replicaof: `127.0.0.1 ${full.port}` } });
  const set = { commands: [["SET", "x", "y"]] };

  const seen = await run(check(t, "basic", replica.addr, set));
  assert.equal(seen.outcome, "passed");
  assert.equal(seen.facts?.role, "replica");
  assert.match(seen.facts?.standby ?? "", /READONLY/);
  for (const redis of [full, withoutReplicas]) {
    assert.equal(summary(await run(check(t, "basic", redis.addr, set))), "degraded/notWritable", redis.addr);
  }
  assert.equal(summary(await run(check(t, "info", full.addr, {}))), "degraded/notWritable");
  assert.equal(summary(await run(check(t, "info", withoutReplicas.addr, {}))), "degraded/notWritable");
});

test("a failed save that blocks writes is degraded as not writable", async (t) => {
  const redis = await server(t, { config: { save: "3600 100000" } });
  const admin = client(t, redis);
  await admin.call("SET", "x", "y");
  // A save into a directory that vanished fails.
  await rm(redis.dir, { recursive: true });
  await admin.call("BGSAVE");
  await until(
    async () => String(await admin.info("persistence")).includes("rdb_last_bgsave_status:err"),
    "the save failed",
  );

  const seen = await run(check(t, "info", redis.addr, {}));

  assert.equal(summary(seen), "degraded/notWritable");
  assert.equal(seen.facts?.role, "primary");
});

test("a server at its client limit is degraded: a new check sees it immediately, an existing one on its next fresh connection", async (t) => {
  const redis = await server(t);
  const admin = client(t, redis);
  const old = check(t, "basic", redis.addr, {});
  assert.equal(summary(await run(old)), "passed");
  await admin.call("CONFIG", "SET", "maxclients", "2");

  assert.equal(summary(await run(check(t, "basic", redis.addr, {}))), "degraded/connectionLimit");
  const seen: string[] = [];
  await until(async () => {
    seen.push(summary(await run(old)));
    return seen.at(-1) === "degraded/connectionLimit";
  }, "the old check noticed");
  assert.ok(seen.length <= 2 * FRESH_EVERY_RUNS, `took ${seen.length} runs`);
  await admin.call("CONFIG", "SET", "maxclients", "100");
  await until(async () => summary(await run(old)) === "passed", "the old check passed again");
});

test("a busy script is degraded", async (t) => {
  const redis = await server(t, { config: { "busy-reply-threshold": "20" } });
  const admin = client(t, redis);
  const checker = check(t, "basic", redis.addr, {});
  const info = check(t, "info", redis.addr, {});
  await run(checker);
  const script = admin.call("EVAL", "while true do end", "0").catch(() => undefined);
  await until(async () => summary(await run(checker)) !== "passed", "the script runs");

  assert.equal(summary(await run(checker)), "degraded/busy");
  assert.equal(summary(await run(info)), "degraded/busy");
  await client(t, redis).call("SCRIPT", "KILL");
  await script;
});

longTest(
  "a silent server is busy while its process runs, and times out when it sleeps or is stopped",
  async (t) => {
    const redis = await server(t, { config: { "busy-reply-threshold": "600000" } });
    const checks = [check(t, "basic", redis.addr, {}), check(t, "info", redis.addr, {})];
    const summaries = async (): Promise<string> =>
      (await Promise.all(checks.map(async (checker) => summary(await run(checker, 700))))).join(" ");
    await until(async () => (await summaries()) === "passed passed", "both checks pass");
    const admin = client(t, redis);

    const sleep = admin.call("DEBUG", "SLEEP", "3");
    await until(
      async () => (await summaries()) === "failed/timedOut failed/timedOut",
      "a sleeping server fails",
    );
    await sleep;
    // The basic check finds the process in the background, so the first script may come too early.
    await until(async () => {
      if ((await summaries()) !== "passed passed") return false;
      const script = admin.eval(
        "local t = redis.call('TIME')[1] while redis.call('TIME')[1] - t < 3 do end",
        0,
      );
      const isBusy = (await summaries()) === "degraded/busy degraded/busy";
      if (!isBusy) await script;
      else script.catch(() => undefined);
      return isBusy;
    }, "a working server is busy");
    await redis.kill("SIGSTOP");

    assert.equal(await summaries(), "failed/timedOut failed/timedOut");
  },
);

longTest(
  "paused writes are degraded rather than timed out, and a wholly paused server times out",
  async (t) => {
    const redis = await server(t, { config: { user: "writer on >secret ~* +@all -info" } });
    const admin = client(t, redis);
    const commands = [["SET", "x", "y"]];
    const set = check(t, "basic", redis.addr, { commands });
    // Without INFO a check cannot find the process, so its result depends on the replies alone.
    const withoutInfo = check(t, "basic", redis.addr, { commands, username: "writer", password: "secret" });
    const info = check(t, "info", redis.addr, { canary: "duck:canary" });
    assert.equal(summary(await run(withoutInfo)), "passed");
    assert.equal(summary(await run(info)), "passed");
    assert.equal(await admin.get("duck:canary"), "clusterduck");

    await admin.call("CLIENT", "PAUSE", "60000", "WRITE");
    assert.equal(summary(await run(set)), "degraded/notWritable");
    assert.equal(summary(await run(info)), "degraded/notWritable");
    assert.equal(summary(await run(set)), "degraded/notWritable");
    await admin.call("CLIENT", "UNPAUSE");
    assert.equal(summary(await run(set)), "passed");

    await admin.call("CLIENT", "PAUSE", "60000", "ALL");
    assert.equal(summary(await run(withoutInfo, TIMEOUT_MS)), "failed/timedOut");
    // A paused server still wakes ten times per second, and is busy for a check that ends at such a moment.
    let seen = "degraded/busy";
    for (let runs = 0; runs < 5 && seen === "degraded/busy"; runs++)
      seen = summary(await run(set, TIMEOUT_MS));
    assert.equal(seen, "failed/timedOut");
  },
);

test("info finds a write pause that holds up a client, and neither writes nor probes an idle queue again", async (t) => {
  const redis = await server(t, { config: { appendonly: "yes" } });
  const [admin, worker, writer] = [client(t, redis), client(t, redis), client(t, redis)];
  const checker = check(t, "info", redis.addr, {});
  const probes = async (): Promise<number> =>
    Number(/cmdstat_pfcount:calls=(\d+)/.exec(await admin.info("commandstats"))?.[1] ?? 0);
  await writer.ping();
  assert.deepEqual([summary(await run(checker)), await probes()], ["passed", 0]);

  worker.blpop("queue", 0).catch(() => undefined);
  await until(async () => summary(await run(checker)) === "passed" && (await probes()) > 0, "it has probed");
  await delay(100);
  const idleProbes = await probes();
  for (let runs = 0; runs < 5; runs++) assert.equal(summary(await run(checker)), "passed");
  assert.equal(await probes(), idleProbes);

  await admin.call("CLIENT", "PAUSE", "60000", "WRITE");
  const write = writer.del("missing");
  await until(async () => summary(await run(checker)) === "degraded/notWritable", "the pause is found");
  assert.equal(summary(await run(checker)), "degraded/notWritable");
  await admin.call("CLIENT", "UNPAUSE");
  await write;

  assert.equal(summary(await run(checker)), "passed");
  assert.match(await admin.info("persistence"), /rdb_changes_since_last_save:0\b/);
});

test("info collects facts, checks the role, and tracks a replica from its first sync to the loss of its primary", async (t) => {
  const primary = await server(t);
  const replica = await server(t, {
    config: { replicaof: `127.0.0.1 ${primary.port}`, "repl-diskless-sync-delay": "0" },
  });
  const checker = check(t, "info", replica.addr, { max_lag: "10s" });
  await until(async () => summary(await run(checker)) === "passed", "the replica had synchronised");

  const seen = await run(checker);
  assert.equal(seen.facts?.role, "replica");
  assert.equal(seen.facts.primary, `127.0.0.1:${primary.port}`);
  assert.equal(seen.facts.link, "connected");
  assert.match(seen.facts.run_id ?? "", /^[0-9a-f]{40}$/);
  assert.match(seen.facts.redis_version ?? "", /^\d+\.\d+/);
  assert.ok(Number(seen.facts.lag_seconds) >= 0);
  assert.ok(Number(seen.facts.round_trip_p99_ms) > 0);
  const primaryCheck = check(t, "info", primary.addr, { require_role: "primary" });
  // The primary lists a replica as online at its first acknowledgement, some time after the replica is ready.
  const online = new RegExp(`^127.0.0.1:${replica.port}=\\d+$`);
  await until(
    async () => online.test((await run(primaryCheck)).facts?.replica_lag_bytes ?? ""),
    "the primary counted it",
  );
  assert.equal(summary(await run(primaryCheck)), "passed");
  const standby = await run(check(t, "info", replica.addr, { require_role: "primary" }));
  assert.equal(summary(standby), "passed");
  assert.match(standby.facts?.standby ?? "", /it is a replica/);

  await primary.kill("SIGKILL");
  await until(async () => summary(await run(checker)) === "degraded/staleReplica", "the lost link showed");
  assert.equal(summary(await run(check(t, "info", replica.addr, { stale_replica: "allowed" }))), "passed");
  assert.equal(
    summary(await run(check(t, "info", replica.addr, { stale_replica: "failed" }))),
    "failed/staleReplica",
  );
  await client(t, replica).call("CONFIG", "SET", "replica-serve-stale-data", "no");
  assert.equal(summary(await run(check(t, "basic", replica.addr, {}))), "degraded/staleReplica");
});

test("a replica that never synchronized fails, because it would return nil for every read", async (t) => {
  const replica = await server(t, { config: { replicaof: `127.0.0.1 ${await freePort()}` } });

  const seen = await run(check(t, "info", replica.addr, { stale_replica: "allowed" }));

  assert.equal(summary(seen), "failed/staleReplica");
});

test("a loading server is degraded as loading, with its own estimate, and passes afterwards", async (t) => {
  const first = await startRedis({ config: { "rdb-key-save-delay": "0" } });
  atEnd(t, () => first.stop());
  const admin = client(t, first);
  await admin.call("DEBUG", "POPULATE", "100000");
  await admin.call("SAVE");
  await first.kill("SIGKILL");
  const again = await server(t, {
    dir: first.dir,
    // Makes loading take half a minute, until the test removes the delay, and serves clients often meanwhile.
    config: { "key-load-delay": "300", "loading-process-events-interval-bytes": "1024" },
  });

  const basic = await run(check(t, "basic", again.addr, {}));
  const info = await run(check(t, "info", again.addr, {}));

  assert.equal(summary(basic), "degraded/loading");
  assert.equal(summary(info), "degraded/loading");
  assert.match(info.facts?.loading_eta_seconds ?? "", /^\d+$/);
  await client(t, again).call("CONFIG", "SET", "key-load-delay", "0");
  const checker = check(t, "basic", again.addr, {});
  await until(async () => summary(await run(checker)) === "passed", "the server had loaded");
});

test("a server that is not Redis fails with a protocol error", async (t) => {
  const http = await startFakeServer((socket) =>
    socket.once("data", () => socket.end("HTTP/1.1 400 Bad Request\r\n\r\n")),
  );
  atEnd(t, () => http.stop());
  const ssh = await startFakeServer((socket) => socket.write("SSH-2.0-OpenSSH_9.2\r\n"));
  atEnd(t, () => ssh.stop());

  assert.equal(summary(await run(check(t, "basic", http.addr, {}))), "failed/protocol");
  assert.equal(summary(await run(check(t, "basic", ssh.addr, {}))), "failed/protocol");
});

longTest("endless replies, huge arrays and slow replies are not read to their end", async (t) => {
  const megabyte = Buffer.alloc(1024 * 1024, "x");
  let sentBytes = 0;
  const endless = await startFakeServer((socket) => {
    socket.write("$999999999\r\n");
    const pour = (): void => {
      while (!socket.destroyed && socket.write(megabyte));
      sentBytes = socket.bytesWritten;
    };
    socket.on("drain", pour);
    pour();
  });
  const array = await startFakeServer((socket) => socket.once("data", () => socket.write("*30000000\r\n")));
  const trickle = await startFakeServer((socket: Socket) => {
    socket.write("$");
    const timer = setInterval(() => socket.write("1"), 50);
    socket.on("close", () => clearInterval(timer));
  });
  for (const fake of [endless, array, trickle]) atEnd(t, () => fake.stop());

  assert.equal(summary(await run(check(t, "basic", endless.addr, {}))), "failed/tooLarge");
  assert.equal(summary(await run(check(t, "basic", array.addr, {}))), "failed/protocol");
  const seen = await runAndAbort(check(t, "basic", trickle.addr, {}), 500);

  assert.equal(summary(seen), "failed/timedOut");
  // Socket buffers on both sides hold a few megabytes at most.
  assert.ok(sentBytes > 0 && sentBytes < 64 * megabyte.length, `the server sent ${sentBytes} bytes`);
});

test("close() ends every connection and lets a run in flight settle", async (t) => {
  const silent = await startFakeServer((socket) => socket.resume());
  atEnd(t, () => silent.stop());
  const checker = check(t, "basic", silent.addr, {});
  const seen = run(checker, 30_000);
  await until(() => silent.sockets.size === 1, "the check had connected");

  checker.close();
  checker.close();

  assert.equal((await seen).outcome, "failed");
  await until(() => silent.sockets.size === 0, "the connection had ended");
});

test("a check that keeps timing out does not accumulate open connections", async (t) => {
  const silent = await startFakeServer((socket) => socket.resume());
  atEnd(t, () => silent.stop());
  const checker = check(t, "basic", silent.addr, {});

  for (let index = 0; index < 30; index++) await run(checker, 20);

  await until(() => silent.sockets.size <= 2, "only two connections were left");
  assert.ok(silent.accepted() >= 10);
});

test("a server that resets connections fails as reset or closed, and never crashes the check", async (t) => {
  const resetting = await startFakeServer((socket) => socket.resetAndDestroy());
  atEnd(t, () => resetting.stop());
  const checker = check(t, "basic", resetting.addr, {});

  for (let index = 0; index < 20; index++) {
    assert.match(summary(await run(checker)), /^failed\/(reset|closed)$/);
  }
});
