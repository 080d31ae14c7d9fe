import assert from "node:assert/strict";
import { test } from "node:test";

import { readPortUse } from "./connections.js";
import { systemClock } from "../../common/async/clock.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { proxyTarget } from "../../test/support/haproxy-views.js";
import type { ProxyDriver } from "./driver.js";
import { collapseOf, healthWatch, rarely } from "./health.js";

test("most requests failing is a collapse, where few did before and enough were counted", () => {
  const calm = { requests: 3_000, errors: 12 };
  assert.match(
    collapseOf(calm, { requests: 50, errors: 45 }),
    /^45 of 50 requests failed .* 12 of 3000 before$/,
  );
  for (const now of [
    { requests: 19, errors: 19 },
    { requests: 100, errors: 49 },
  ])
    assert.equal(collapseOf(calm, now), "");
  for (const before of [
    { requests: 0, errors: 0 },
    { requests: 100, errors: 80 },
  ])
    assert.equal(collapseOf(before, { requests: 50, errors: 50 }), "");
});

test("the kernel's table shows who listens, and how many talk", () => {
  const row = (at: number, port: number, remote: string, state: string): string =>
    `   ${at}: 0100007F:${port.toString(16).toUpperCase().padStart(4, "0")} ${remote} ${state} 00000000:00000000 00:00000000 00000000     0        0 12345 1`;
  const table = [
    "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode",
    row(0, 8080, "00000000:0000", "0A"),
    row(1, 8080, "0100007F:C350", "01"),
    row(2, 8080, "0100007F:C351", "06"),
    row(3, 9090, "0100007F:C352", "01"),
  ].join("\n");
  assert.deepEqual(readPortUse(table, new Set([8080, 443])), { deaf: [443], connections: 1 });
});

test("a proxy that stands still is silent since it was last heard, two seconds later at the latest", async () => {
  const clock = new VirtualClock();
  const counted = { worker: "1", connections: 0, traffic: { requests: 0, errors: 0 } };
  let answer = (): Promise<typeof counted> => Promise.resolve(counted);
  const proxy = { endpoints: () => [], traffic: () => answer() } as unknown as ProxyDriver;
  const look = healthWatch(proxy, { target: proxyTarget({ path: "/nowhere/haproxy.cfg" }), clock });
  assert.equal((await look()).silentSinceMs, null);
  const heardMs = clock.monotonicMs();

  await clock.advance(1_000);
  answer = () => new Promise(() => undefined);
  const second = look();
  await clock.advance(1_000);
  assert.equal((await second).silentSinceMs, heardMs);

  answer = () => Promise.resolve(counted);
  assert.equal((await look()).silentSinceMs, null);
  const endMs = clock.monotonicMs();
  answer = () => Promise.reject(new Error("nobody is there"));
  await clock.advance(1_000);
  assert.equal((await look()).silentSinceMs, null, "it may begin anew");
  await clock.advance(1_000);
  assert.equal((await look()).silentSinceMs, endMs);
});

test("a proxy is not silent because each of our own turns takes long", async () => {
  const clock = new VirtualClock();
  const busy = { ...systemClock, sleep: (ms: number) => clock.sleep(Math.max(ms, 200)) };
  const traffic = async () => {
    for (let turn = 0; turn < 20; turn++) await busy.sleep(0);
    return null;
  };
  const proxy = { endpoints: () => [], traffic } as unknown as ProxyDriver;
  const look = healthWatch(proxy, { target: proxyTarget({ path: "/nowhere/nginx.conf" }), clock: busy });

  const [seen] = await Promise.all([look(), clock.advance(5_000)]);

  assert.equal(seen.silentSinceMs, null);
});

test("a slow command of the user's is asked again while changed settings are still watched", async (t) => {
  const clock = new VirtualClock();
  const folder = await temporaryFolder(t);
  const proxy = { endpoints: () => [], traffic: async () => null } as unknown as ProxyDriver;
  const target = proxyTarget({ path: folder, health: `mkdir ${folder}/well` });
  const look = healthWatch(proxy, { target, clock });

  const [first] = await Promise.all([look(), clock.advance(900)]);
  await clock.advance(5_000);

  assert.equal(first.problem, "");
  assert.match((await look()).problem, /health command ".*" exited with code 1: mkdir: /);
});

test("a health command is stopped after health_timeout, and the problem names the key", async (t) => {
  const proxy = { endpoints: () => [], traffic: null } as unknown as ProxyDriver;
  const target = proxyTarget({ path: await temporaryFolder(t), health: "sleep 600", healthTimeoutMs: 50 });

  const { problem } = await healthWatch(proxy, { target, clock: systemClock })();

  assert.match(problem, /timed out after 50ms \(the limit is set by health_timeout\)/);
});

test("the user's command is not asked before there is a file", async () => {
  const proxy = { endpoints: () => [], traffic: null } as unknown as ProxyDriver;
  const target = proxyTarget({ path: "/nowhere/nginx.conf", health: "false" });

  assert.equal((await healthWatch(proxy, { target, clock: systemClock })()).problem, "");
});

test("a look that takes long is taken rarely, and its last answer stands meanwhile", async () => {
  const clock = new VirtualClock();
  let looks = 0;
  const look = rarely(clock, async () => {
    await clock.sleep(20);
    return ++looks;
  });
  const first = look();
  await clock.advance(20);
  assert.equal(await first, 1);
  await clock.advance(1_999);
  assert.equal(await look(), 1);
  await clock.advance(1);
  const second = look();
  assert.equal(looks, 1);
  await clock.advance(20);
  assert.equal(await second, 2);
});
