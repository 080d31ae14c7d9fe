import assert from "node:assert/strict";
import { test } from "node:test";

import { parsePortUsage } from "./connections.js";
import { systemClock } from "../../../../common/async/clock.js";
import { VirtualClock } from "../../../../test/support/virtual-clock.js";
import { temporaryFolder } from "../../../../test/support/at-end.js";
import { proxyTarget } from "../../../../test/support/haproxy-views.js";
import type { ProxyDriver } from "../driver.js";
import { createProxyHealthCheck, throttleByCost } from "./health.js";

test("listeners and established connections are parsed from /proc/net/tcp", () => {
  const row = (at: number, port: number, remote: string, state: string): string =>
    `   ${at}: 0100007F:${port.toString(16).toUpperCase().padStart(4, "0")} ${remote} ${state} 00000000:00000000 00:00000000 00000000     0        0 12345 1`;
  const table = [
    "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode",
    row(0, 8080, "00000000:0000", "0A"),
    row(1, 8080, "0100007F:C350", "01"),
    row(2, 8080, "0100007F:C351", "06"),
    row(3, 9090, "0100007F:C352", "01"),
  ].join("\n");
  assert.deepEqual(parsePortUsage(table, new Set([8080, 443])), { closed: [443], connections: 1 });
});

test("a hanging or unreachable proxy is reported within two seconds, as silent since its last response", async () => {
  const clock = new VirtualClock();
  const counters = { worker: "1", connections: 0, traffic: { requests: 0, errors: 0 } };
  let respond = (): Promise<typeof counters> => Promise.resolve(counters);
  const proxy = { endpoints: () => [], traffic: () => respond() } as unknown as ProxyDriver;
  const check = createProxyHealthCheck(proxy, {
    target: proxyTarget({ path: "/nowhere/haproxy.cfg" }),
    clock,
  });
  assert.equal((await check()).silentSinceMs, null);
  const respondedAtMs = clock.monotonicMs();

  await clock.advance(1_000);
  respond = () => new Promise(() => undefined);
  const second = check();
  await clock.advance(1_000);
  assert.equal((await second).silentSinceMs, respondedAtMs);

  respond = () => Promise.resolve(counters);
  assert.equal((await check()).silentSinceMs, null);
  const endMs = clock.monotonicMs();
  respond = () => Promise.reject(new Error("nobody is there"));
  await clock.advance(1_000);
  assert.equal((await check()).silentSinceMs, null, "it may be restarting");
  await clock.advance(1_000);
  assert.equal((await check()).silentSinceMs, endMs);
});

test("the last count of draining connections stays while queries fail, until the proxy has stopped", async () => {
  const clock = new VirtualClock();
  const leaving = { connections: { web1: 1 }, askedMs: clock.monotonicMs() };
  const proxy = {
    endpoints: () => [],
    traffic: async () => ({ worker: "1", connections: 1, traffic: { requests: 0, errors: 0 } }),
    drainingConnections: async () => leaving,
  };
  const check = createProxyHealthCheck(proxy as unknown as ProxyDriver, {
    target: proxyTarget({ path: "/nowhere/haproxy.cfg" }),
    clock,
  });
  await check();

  proxy.drainingConnections = () => Promise.reject(new Error("the master is reloading"));
  assert.deepEqual((await check()).leaving, leaving);

  proxy.traffic = () => new Promise(() => undefined);
  const slow = check();
  await clock.advance(1_000);
  assert.deepEqual((await slow).leaving, leaving);

  proxy.traffic = () => Promise.reject(new Error("connection refused"));
  assert.deepEqual((await check()).leaving, leaving);
  await clock.advance(1_000);
  assert.equal((await check()).leaving, undefined);
});

test("a slow event loop in this process does not make the proxy count as silent", async () => {
  const clock = new VirtualClock();
  const busy = { ...systemClock, sleep: (ms: number) => clock.sleep(Math.max(ms, 200)) };
  const traffic = async () => {
    for (let turn = 0; turn < 20; turn++) await busy.sleep(0);
    return null;
  };
  const proxy = { endpoints: () => [], traffic } as unknown as ProxyDriver;
  const check = createProxyHealthCheck(proxy, {
    target: proxyTarget({ path: "/nowhere/nginx.conf" }),
    clock: busy,
  });

  const [health] = await Promise.all([check(), clock.advance(5_000)]);

  assert.equal(health.silentSinceMs, null);
});

test("a slow health command runs again while a rollout is still being watched", async (t) => {
  const clock = new VirtualClock();
  const folder = await temporaryFolder(t);
  const proxy = { endpoints: () => [], traffic: async () => null } as unknown as ProxyDriver;
  const target = proxyTarget({ path: folder, health: `mkdir ${folder}/well` });
  const check = createProxyHealthCheck(proxy, { target, clock });

  const [first] = await Promise.all([check(), clock.advance(900)]);
  await clock.advance(5_000);

  assert.equal(first.problem, "");
  assert.match((await check()).problem, /health command ".*" exited with code 1: mkdir: /);
});

test("a health command is stopped after health_timeout, and the problem names the key", async (t) => {
  const proxy = { endpoints: () => [], traffic: null } as unknown as ProxyDriver;
  const target = proxyTarget({ path: await temporaryFolder(t), health: "sleep 600", healthTimeoutMs: 50 });

  const { problem } = await createProxyHealthCheck(proxy, { target, clock: systemClock })();

  assert.match(problem, /timed out after 50ms \(the limit is set by health_timeout\)/);
});

test("the health command does not run before the file exists", async () => {
  const proxy = { endpoints: () => [], traffic: null } as unknown as ProxyDriver;
  const target = proxyTarget({ path: "/nowhere/nginx.conf", health: "false" });

  assert.equal((await createProxyHealthCheck(proxy, { target, clock: systemClock })()).problem, "");
});

test("a slow probe is throttled, and its last result is returned in between", async () => {
  const clock = new VirtualClock();
  let calls = 0;
  const check = throttleByCost(clock, async () => {
    await clock.sleep(20);
    return ++calls;
  });
  const first = check();
  await clock.advance(20);
  assert.equal(await first, 1);
  await clock.advance(1_999);
  assert.equal(await check(), 1);
  await clock.advance(1);
  const second = check();
  assert.equal(calls, 1);
  await clock.advance(20);
  assert.equal(await second, 2);
});

test("the result of a probe that met a stall is replaced within half a minute", async () => {
  const clock = new VirtualClock();
  let durationMs = 10_000;
  const check = throttleByCost(clock, () => clock.sleep(durationMs).then(() => durationMs));
  await Promise.all([check(), clock.advance(40_000)]);

  durationMs = 1;

  assert.equal((await Promise.all([check(), clock.advance(1)]))[0], 1);
});
