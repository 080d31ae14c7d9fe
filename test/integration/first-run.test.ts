/** The `npm start` demo works from any clone path, and while another demo is running. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, readdirSync, symlinkSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { DEMO_PORTS, makeClone, startDemo } from "../support/demo.js";
import type { Demo } from "../support/demo.js";
import { longTest } from "../support/effort.js";
import { freePortRange } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { until } from "../support/until.js";

longTest("two demos run side by side under long paths, each with its own servers and proxy", async (t) => {
  const firstPort = await freePortRange(2 * DEMO_PORTS);
  const places = [await makeClone(t, firstPort), await makeClone(t, firstPort)];
  const examples = await Promise.all(places.map((place) => startDemo(t, place)));

  const fronts = examples.map(({ said }) => ({
    web: /(http:\/\/127\.0\.0\.1:\d+) +→/.exec(said)?.[1] ?? said,
    redis: /redis:\/\/127\.0\.0\.1:\d+/.exec(said)?.[0] ?? said,
  }));
  assert.equal(new Set(fronts.flatMap(({ web, redis }) => [web, redis])).size, 4);
  for (const { web, redis } of fronts) {
    assert.match(await textFrom(web), /^Hello from/);
    const client = new Redis(redis);
    atEnd(t, () => client.disconnect());
    client.on("error", () => undefined);
    assert.equal(await client.ping(), "PONG");
  }
  for (const { runtime, stop } of examples) {
    await stop();
    assert.deepEqual(readdirSync(runtime), [], "no socket is left behind");
  }
});

longTest(
  "the demo's Redis fails over as its greeting says, and keeps its data across a restart",
  async (t) => {
    const place = await makeClone(t, await freePortRange(DEMO_PORTS));
    const first = await startDemo(t, place);
    const [, pid = ""] = /kill -9 (\d+) +# a replica is promoted/.exec(first.said) ?? assert.fail(first.said);
    const [, restart = ""] = /(redis-server .*) & +# it rejoins/.exec(first.said) ?? assert.fail(first.said);
    assertOnlyGreets(first);
    const [, logFile = ""] = /^ +Log +(.+)$/m.exec(first.said) ?? assert.fail(first.said);
    const log = readFileSync(join(place.clone, logFile), "utf8");
    assert.match(log, /coordinator started/);
    assert.doesNotMatch(log, /^\S+ (warn|error) +(failover|guard|delivery)/m);
    const client = connect(t, first);
    await client.set("before", "1");
    assert.equal(await client.wait(2, 30_000), 2);
    const oldPort = await client.config("GET", "port");

    assert.equal(first.saidLater(), "", "nothing has happened yet");

    process.kill(Number(pid), "SIGKILL");
    await client.set("after", "2");

    assert.notDeepEqual(await client.config("GET", "port"), oldPort);
    const restarted = spawn("sh", ["-c", `exec ${restart}`], { cwd: place.clone, stdio: "ignore" });
    const exited = once(restarted, "exit");
    atEnd(t, () => void restarted.kill("SIGKILL"));
    await until(
      async () => (await client.info("replication")).match(/state=online/g)?.length === 2 || null,
      () => "the former primary rejoins as a replica",
      60_000,
    );

    const told = [/is down: /, /is now the primary/, /load balancer is updated/, /Trigger/, /as a replica/];
    await until(() => told.every((each) => each.test(first.saidLater())), first.saidLater);

    client.disconnect();
    await first.stop();
    assert.match(first.saidLater(), /^(\d\d:\d\d:\d\d {2}.{1,90}\n)+$/);
    assert.doesNotMatch(first.saidLater(), /agent|coordinator/i, "the shutdown is silent");
    restarted.kill("SIGTERM");
    await exited;
    const second = await startDemo(t, place);

    assertOnlyGreets(second);
    const again = connect(t, second);
    await again.set("again", "3");
    assert.deepEqual(await again.mget("before", "after", "again"), ["1", "2", "3"]);
    assert.equal(second.saidLater(), "");
  },
);

longTest("the demo starts cleanly after a run with other ports and programs", async (t) => {
  const firstPort = await freePortRange(2 * DEMO_PORTS);
  const place = await makeClone(t, firstPort);
  await (await startDemo(t, place)).stop();
  const otherDemo = createServer().listen(firstPort, "127.0.0.1");
  atEnd(t, () => otherDemo.close());

  // The second PATH lacks Redis, and Debian's HAProxy is in a folder that is not on it.
  const haproxyFolder = dirname(needProgram("haproxy")).replace("/usr/sbin", "/nonexistent");
  for (const path of [process.env["PATH"], haproxyFolder]) {
    const demo = await startDemo(t, place, path);

    assertOnlyGreets(demo);
    const [, web = ""] = /(http:\/\/127\.0\.0\.1:\d+) +→/.exec(demo.said) ?? assert.fail(demo.said);
    assert.match(await textFrom(web), /^Hello from/);
    await demo.stop();
    assert.equal(demo.saidLater(), "");
  }
});

longTest("the demo uses Valkey if Redis is not installed", async (t) => {
  const place = await makeClone(t, await freePortRange(DEMO_PORTS));
  const path = join(place.folder, "bin");
  mkdirSync(path);
  for (const name of ["valkey-server", "haproxy"] as const) symlinkSync(needProgram(name), join(path, name));

  const demo = await startDemo(t, place, path);

  assertOnlyGreets(demo);
  assert.doesNotMatch(demo.said, /Not installed|redis-(cli|server)/);
  assert.match(demo.said, /valkey-cli -p [^]* valkey-server .* # it rejoins/);
  const [, pid = ""] = /kill -9 (\d+) +# a replica is promoted/.exec(demo.said) ?? assert.fail(demo.said);
  process.kill(Number(pid), "SIGKILL");
  assert.equal(await connect(t, demo).set("after", "1"), "OK");
});

test("on another operating system, npm start and npm test stop before they install anything", async (t) => {
  const clone = await temporaryFolder(t);
  cpSync("scripts", join(clone, "scripts"), { recursive: true });
  for (const [platform, purpose, advice] of [
    ["darwin", "start", /needs Linux.*\n.*virtual machine/],
    ["win32", "test", /needs Linux.*\n.*WSL/],
  ] as const) {
    const pretend = `data:text/javascript,Object.defineProperty(process, "platform", { value: "${platform}" })`;
    const args = ["--import", pretend, "scripts/prepare.mjs", purpose];

    const { status, stderr } = spawnSync(process.execPath, args, { cwd: clone, encoding: "utf8" });

    assert.equal(status, 1);
    assert.match(stderr, advice);
    assert.doesNotMatch(stderr, /Installing/);
  }
});

function assertOnlyGreets({ said }: Demo): void {
  assert.match(said, /^Starting the demo.*\n\nThe clusterduck demo is running/);
  assert.doesNotMatch(said, /To see why|no primary/);
}

/** A client of the demo's HAProxy that retries until there is a primary. */
function connect(t: TestContext, { said }: Demo): Redis {
  const url = /redis:\/\/127\.0\.0\.1:\d+/.exec(said)?.[0] ?? assert.fail(said);
  const client = new Redis(url, { maxRetriesPerRequest: null });
  atEnd(t, () => client.disconnect());
  client.on("error", () => undefined);
  return client;
}

/** Retries, because HAProxy responds "starting" until it has the servers, and then closes the keep-alive connection. */
async function textFrom(url: string): Promise<string> {
  for (;;) {
    const response = await fetch(url).catch(() => null);
    if (response?.ok === true) return response.text();
    await response?.body?.cancel();
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}
