import assert from "node:assert/strict";
import { createServer } from "node:http";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { VirtualClock } from "../../test/support/virtual-clock.js";
import { atEnd } from "../../test/support/at-end.js";
import { checkContext, runOnce, summary } from "../../test/support/check-context.js";
import { freePort } from "../../test/support/free-port.js";
import { createHttpCheck } from "./http/http.js";
import { HostnameCheck } from "./hostname-check.js";
import { DnsCache } from "../../common/net/dns-cache.js";

/** Starts an HTTP server that records Host headers. Any address in 127.0.0.0/8 is loopback. */
async function listen(
  t: TestContext,
  host: string,
  wantedPort?: number,
): Promise<{ port: number; hosts: string[] }> {
  // The tests use the same port at other addresses, where port 0 would guarantee nothing.
  const port = wantedPort ?? (await freePort());
  const hosts: string[] = [];
  const server = createServer((request, response) => {
    hosts.push(request.headers.host ?? "");
    response.end("ok");
  });
  await new Promise<void>((resolve) => server.listen(port, host, resolve));
  atEnd(t, () => {
    server.close();
    server.closeAllConnections();
  });
  return { port, hosts };
}

function createHostnameCheck(t: TestContext, port: number, dns: DnsCache): HostnameCheck {
  const address = { kind: "tcp", host: "web.test", port } as const;
  const context = checkContext({ type: "http", address, options: {} });
  const check = new HostnameCheck(context, address.host, createHttpCheck, dns);
  atEnd(t, () => check.close());
  return check;
}

const records = (...ips: readonly string[]) =>
  ips.map((address) => ({ address, family: address.includes(":") ? 6 : 4 }));

test("the check reports the address that responds, and sends the host name in the request", async (t) => {
  const { port, hosts } = await listen(t, "127.0.0.12");
  const dns = new DnsCache(new VirtualClock(), async () => records("::2", "127.0.0.12", "127.0.0.11"));
  const check = createHostnameCheck(t, port, dns);

  const observation = await runOnce(check);

  assert.equal(summary(observation), "passed");
  assert.equal(observation.facts?.["ip"], "127.0.0.12");
  assert.deepEqual(hosts, [`web.test:${port}`]);
});

test("a Redis server that responds but fails the check reports its address too", async () => {
  const address = { kind: "tcp", host: "redis.test", port: 1 } as const;
  const failure = { outcome: "failed", reason: "staleReplica", latencyMs: 1, facts: { run_id: "r" } };
  const dns = new DnsCache(new VirtualClock(), async () => records("127.0.0.12"));
  const create = () => ({ run: async () => failure, close: () => undefined });
  const check = new HostnameCheck(
    checkContext({ type: "info", address, options: {} }),
    address.host,
    create,
    dns,
  );

  assert.deepEqual((await runOnce(check)).facts, { run_id: "r", ip: "127.0.0.12" });
});

test("the check finds a service that restarts at another address", async (t) => {
  const clock = new VirtualClock();
  const { port } = await listen(t, "127.0.0.12");
  let answer = records("127.0.0.11");
  const check = createHostnameCheck(t, port, new DnsCache(clock, async () => answer));
  assert.equal(summary(await runOnce(check)), "failed/refused");

  answer = records("127.0.0.12");
  await clock.advance(500);
  await runOnce(check);
  const observation = await runOnce(check);

  assert.equal(observation.facts?.["ip"], "127.0.0.12");
});

test("the check follows a DNS change even if the old address still responds", async (t) => {
  const clock = new VirtualClock();
  const { port } = await listen(t, "127.0.0.11");
  await listen(t, "127.0.0.12", port);
  let answer = records("127.0.0.11");
  const check = createHostnameCheck(t, port, new DnsCache(clock, async () => answer));
  assert.equal((await runOnce(check)).facts?.["ip"], "127.0.0.11");

  answer = records("127.0.0.12");
  await clock.advance(5_000);
  await runOnce(check);

  assert.equal((await runOnce(check)).facts?.["ip"], "127.0.0.12");
});

test("the cache survives a resolver outage, and drops the addresses of a deleted name after 30 s", async () => {
  const clock = new VirtualClock();
  let code = "";
  const dns = new DnsCache(clock, async () => {
    if (code !== "") throw Object.assign(new Error(code), { code });
    return records("10.0.0.1");
  });
  const resolveAfter = async (ms: number) => {
    await clock.advance(ms);
    await dns.resolveIps("web.test");
    return dns.resolveIps("web.test");
  };
  assert.deepEqual(await resolveAfter(0), ["10.0.0.1"]);

  code = "EAI_AGAIN";
  assert.deepEqual(await resolveAfter(600_000), ["10.0.0.1"]);
  code = "";
  assert.deepEqual(await resolveAfter(5_000), ["10.0.0.1"]);
  code = "ENOTFOUND";
  assert.deepEqual(await resolveAfter(29_000), ["10.0.0.1"]);
  assert.deepEqual(await resolveAfter(5_000), []);
});

test("the cache evicts an unused name when a new one is added", async () => {
  const clock = new VirtualClock();
  let answer = records("10.0.0.1");
  const dns = new DnsCache(clock, async () => answer);
  await dns.resolveIps("old.test");

  answer = records("10.0.0.2");
  await clock.advance(600_000);
  await dns.resolveIps("new.test");

  assert.deepEqual(await dns.resolveIps("old.test"), ["10.0.0.2"]);
});
