/** `duck-agent setup` and `pre-remove` with real Redis servers, on a host without systemd units. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { packageRoot } from "../../common/package-root.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { redisCommandsIn, userLines } from "../support/redis-hints.js";
import { startRedis } from "../support/redis-server.js";
import { newHost } from "../support/setup-host.js";
import { until } from "../support/until.js";

const PASSWORD = 'two words "and" # more';
const CONFIG = `clusters:
  cache:
    type: redis
    failover: auto
    health_checks: [{ type: info, require_role: primary, every: 200ms, password: ${JSON.stringify(PASSWORD)} }]
  open: { type: redis, health_checks: [{ type: info }] }
  closed: { type: redis, agents: [other], health_checks: [{ type: info, password: secret }] }
  web: { type: http, health_checks: [{ type: http }] }
balancers:
  mesh: { type: envoy, clusters: [web], bind: ":8080" }
`;
const REDIS_CONF = "# the operator's comment\nrepl-diskless-sync-delay 0\n";

async function startInstallation(t: TestContext) {
  const host = await newHost(t);
  assert.equal((await host.init("--peers", "")).code, 0);
  writeFileSync(join(host.dir, "cache.yaml"), CONFIG);
  await host.duckctl("config", "apply", join(host.dir, "cache.yaml"));
  const setup = (...args: readonly string[]) => host.run("duck-agent", "setup", ...args, "-c", host.file);
  return { host, setup };
}

async function startServer(t: TestContext, config: Record<string, string> = {}, text = REDIS_CONF) {
  const dir = await temporaryFolder(t);
  const configFile = join(dir, "etc", "redis.conf");
  mkdirSync(join(dir, "etc"));
  writeFileSync(configFile, text);
  const server = await startRedis({ dir, configFile, config: { "protected-mode": "yes", ...config } });
  atEnd(t, () => server.stop());
  const call = async (password: string | undefined, name: string, ...args: readonly string[]) => {
    const client = new Redis({
      port: server.port,
      host: "127.0.0.1",
      password,
      enableReadyCheck: false,
      protocol: 2,
    });
    return client.call(name, ...args).finally(() => client.disconnect());
  };
  return { ...server, configFile, call };
}

longTest("setup keeps a server's data, attaches the next server, and can be repeated", async (t) => {
  const { host, setup } = await startInstallation(t);
  const [first, second] = [await startServer(t), await startServer(t)];
  await first.call(undefined, "SET", "key", "kept");
  const before = readFileSync(host.file, "utf8");

  const preview = await setup("--redis", `cache/${first.port}`, "--dry-run");
  const unconfirmed = await setup("--redis", `cache/${first.port}`);

  assert.match(preview.out, /requirepass .* 1 key[^]*appendonly yes[^]*add node cache\//);
  assert.ok(!preview.out.includes(PASSWORD));
  assert.deepEqual([preview.code, unconfirmed.code, unconfirmed.out], [0, 2, preview.out]);
  assert.equal(await first.call(undefined, "GET", "key"), "kept");
  assert.deepEqual(
    [readFileSync(host.file, "utf8"), readFileSync(first.configFile, "utf8")],
    [before, REDIS_CONF],
  );

  assert.equal((await setup("--redis", `cache/${first.port}`, "--yes")).code, 0);
  assert.equal((await setup("--redis", `cache/127.0.0.2:${second.port}`, "--yes")).code, 0);

  await host.duckctl(
    "wait",
    "nodes",
    "cache",
    `127.0.0.2:${second.port}`,
    "--for",
    "healthy",
    "--timeout",
    "1m",
  );
  assert.equal(await second.call(PASSWORD, "GET", "key"), "kept");
  await assert.rejects(first.call(undefined, "GET", "key"), /NOAUTH/);
  assert.equal(readFileSync(`${first.configFile}.clusterduck-original`, "utf8"), REDIS_CONF);
  assert.match(readFileSync(second.configFile, "utf8"), /^bind 127\.0\.0\.2 127\.0\.0\.1$/m);
  assert.match((await setup("--redis", `cache/${first.port}`)).out, /^Nothing to change/);
  assert.match(await host.duckctl("audit", "list"), /read the health checks of cluster cache/);
  const third = await startServer(t);
  await third.call(undefined, "SET", "own", "data");
  assert.match((await setup("--redis", `cache/${third.port}`, "--yes")).err, /has 1 key of its own/);
  assert.equal(await third.call(undefined, "GET", "own"), "data");
  const log = await host.run("duck-coordinator", "log", "-n", "1000", "-c", host.file);
  assert.match(log.out, /agent\.connected/);
  assert.doesNotMatch(log.out, /tls\.refused/);

  await until(
    async () =>
      (await host.run("duckctl", "-s", host.grpc, "failovers", "check", "cache")).out.includes(
        "Would promote",
      ),
    "the replica can take over",
  );
  const removal = await host.run("duck-agent", "pre-remove", "-c", host.file);
  assert.match(removal.out, /is now the primary of cache[^]*Coordinator c1 is the only one/);
  // Both servers are on this host, so one of them is left as the primary.
  assert.match(removal.out, /is still the primary of cache/);
  assert.equal(removal.code, 5);

  await host.powerOff();
  await first.kill("SIGKILL");
  const restarted = await startRedis({
    dir: first.dir,
    port: first.port,
    configFile: first.configFile,
    waitFor: "ready",
    config: { appendonly: "yes" },
  });
  atEnd(t, () => restarted.stop());
  assert.match(readFileSync(first.configFile, "utf8"), /^appendonly yes$/m);
  assert.equal(await first.call(PASSWORD, "GET", "key"), "kept");
});

longTest("a wait for a new server ends only when it has the cluster's data", async (t) => {
  const { host, setup } = await startInstallation(t);
  const [first, second] = [await startServer(t), await startServer(t)];
  await first.call(undefined, "SET", "key", "kept");
  await second.call(undefined, "ACL", "SETUSER", "default", "-replicaof", "-slaveof");
  await setup("--redis", `cache/${first.port}`, "--yes");
  await host.duckctl("wait", "nodes", "cache", "--timeout", "1m");
  await setup("--redis", `cache/127.0.0.2:${second.port}`, "--yes");
  const wait = (timeout: string) =>
    host.run("duckctl", "-s", host.grpc, "wait", "nodes", "cache", "--for", "healthy", "--timeout", timeout);
  // Until both servers pass their checks, the wait names those that do not.
  const waitsForAttachment = async () => {
    const { code, err } = await wait("1s");
    return code === 5 && /127\.0\.0\.2:\d+ is neither the cluster's primary nor a replica/.test(err);
  };

  await until(waitsForAttachment, "the wait names the server that is not attached");
  await host.duckctl("nodes", "disable", "cache", `127.0.0.2:${second.port}`);
  await until(waitsForAttachment, "an override does not hide it");
  await host.duckctl("nodes", "enable", "cache", `127.0.0.2:${second.port}`);

  await second.call(PASSWORD, "ACL", "SETUSER", "default", "+@all");
  assert.equal((await wait("1m")).code, 0);
  assert.equal(await second.call(PASSWORD, "GET", "key"), "kept");
});

longTest("setup explains what it cannot do, and then has changed nothing", async (t) => {
  const { host, setup } = await startInstallation(t);
  const server = await startServer(t);
  const locked = await startServer(t, { requirepass: "another" });
  const fileless = await startRedis();
  atEnd(t, () => fileless.stop());
  const proxy = createServer((client) => {
    const upstream = connect(server.port, "127.0.0.1").on("error", () => client.destroy());
    client
      .on("error", () => upstream.destroy())
      .pipe(upstream)
      .pipe(client);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  atEnd(t, () => void proxy.close());
  const before = readFileSync(host.file, "utf8");
  const refusals = [
    [[], 2, /add --redis CLUSTER/],
    [["--redis", "cache/70000"], 2, /CLUSTER\/PORT/],
    [["--redis", `cash/${server.port}`], 3, /no cluster "cash"/],
    [["--redis", `web/${server.port}`], 2, /not of type redis/],
    [["--redis", `closed/${server.port}`], 7, /not allowed to add nodes/],
    [["--redis", `open/${server.port}`], 6, /has no password/],
    [["--redis", "cache/1"], 4, /No Redis server listens on port 1/],
    [["--redis", `cache/${locked.port}`], 6, /WRONGPASS[^]*need the same/],
    [["--redis", `cache/${fileless.port}`], 6, /without a configuration file/],
    [["--redis", `cache/${server.port}`, "--haproxy", "edgy"], 3, /no load balancer "edgy"/],
    [["--redis", `cache/${(proxy.address() as AddressInfo).port}`], 6, /belongs to a proxy/],
    [["--haproxy", "mesh"], 2, /not an HAProxy/],
    // The password is set before Redis rejects this address.
    [["--redis", `cache/192.0.2.77:${server.port}`], 6, /CONFIG SET bind.*were reverted/],
  ] as const;

  for (const [args, code, message] of refusals) {
    const result = await setup(...args, "--yes");
    assert.match(result.err, message);
    assert.equal(result.code, code, result.err);
  }

  assert.equal(readFileSync(host.file, "utf8"), before);
  assert.deepEqual(await server.call(undefined, "CONFIG", "GET", "appendonly"), ["appendonly", "no"]);
  assert.doesNotMatch(readFileSync(server.configFile, "utf8"), /^(requirepass ".+"|appendonly yes)/m);
  assert.ok(!existsSync(`${locked.configFile}.clusterduck-original`));

  // Saving one key takes half an hour, so the command is interrupted while it waits for the append-only file.
  await server.call(undefined, "SET", "key", "kept");
  await server.call(undefined, "CONFIG", "SET", "rdb-key-save-delay", "2000000000");
  const args = ["bin/duck-agent.js", "setup", "--redis", `cache/${server.port}`, "--yes", "-c", host.file];
  const interrupted = spawn(process.execPath, args, { cwd: packageRoot() });
  interrupted.stderr.on("data", (text) => String(text).includes("Waiting") && interrupted.kill("SIGINT"));
  assert.deepEqual(await once(interrupted, "exit"), [1, null]);
  assert.equal(await server.call(undefined, "GET", "key"), "kept");

  renameSync(join(server.dir, "etc"), join(server.dir, "moved"));
  assert.notEqual((await setup("--redis", `cache/${server.port}`, "--yes")).code, 0);
  assert.equal(await server.call(undefined, "PING"), "PONG");
  assert.equal(readFileSync(host.file, "utf8"), before);
});

longTest("setup never leaves a file with which Redis cannot start again", async (t) => {
  const { host, setup } = await startInstallation(t);
  const folder = await temporaryFolder(t);
  const [users, modules] = [join(folder, "users.conf"), join(folder, "modules.conf")];
  const [main, user] = [`include ${folder}/*.conf\n`, "USER app on >hidden ~* +@all\n"];
  writeFileSync(users, `# user old on\n${user}`);
  const { dir, port, configFile, ...server } = await startServer(t, {}, main);
  // Written after the start, because there is no such module.
  writeFileSync(modules, "loadmodule /usr/lib/search.so\n");

  const refused = await setup("--redis", `cache/${port}`, "--yes");

  assert.equal(refused.code, 6, refused.err);
  assert.match(refused.err, /modules\.conf:1 \(loadmodule\), \S+users\.conf:2 \(user\)\n/);
  assert.ok(refused.err.includes(`Move them into ${configFile}`) && !refused.err.includes("hidden"));
  assert.equal(readFileSync(configFile, "utf8"), main);

  writeFileSync(configFile, main + user);
  for (const file of [users, modules]) writeFileSync(file, "maxclients 500\n");
  assert.equal((await setup("--redis", `cache/${port}`, "--yes")).code, 0);
  await host.powerOff();
  await server.kill("SIGKILL");
  const restarted = await startRedis({ dir, port, configFile, waitFor: "ready" });
  atEnd(t, () => restarted.stop());
  assert.deepEqual(await server.call(PASSWORD, "ACL", "USERS"), ["app", "default"]);
});

longTest("a server with an aclfile keeps its password after setup and a restart", async (t) => {
  const { host, setup } = await startInstallation(t);
  const [line] = await userLines(await temporaryFolder(t), "an aclfile", "app on");
  const { dir, port, configFile, ...server } = await startServer(t, {}, `${line}\n`);

  const refused = await setup("--redis", `cache/${port}`, "--yes");
  for (const [at, command] of redisCommandsIn(refused.err).entries()) {
    const [name = "", ...args] = command
      .split(" ")
      .map((word) => word.replace("'>PASSWORD'", `>${PASSWORD}`));
    await server.call(at === 0 ? undefined : PASSWORD, name, ...args);
  }
  assert.equal((await setup("--redis", `cache/${port}`, "--yes")).code, 0);
  await host.powerOff();
  await server.kill("SIGKILL");
  const restarted = await startRedis({ dir, port, configFile, waitFor: "ready" });
  atEnd(t, () => restarted.stop());

  await assert.rejects(server.call(undefined, "PING"), /NOAUTH/);
  assert.equal(await server.call(PASSWORD, "PING"), "PONG");
});
