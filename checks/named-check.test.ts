import assert from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { VirtualClock } from "../test/support/virtual-clock.js";
import { atEnd } from "../test/support/at-end.js";
import { checkContext, runOnce, summary } from "../test/support/check-context.js";
import { createHttpCheck } from "./http/http.js";
import { NamedCheck } from "./named-check.js";
import { Names } from "./names.js";

/** All of 127.0.0.0/8 is this host. */
async function listen(t: TestContext, host: string, port = 0): Promise<{ port: number; hosts: string[] }> {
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
  return { port: (server.address() as AddressInfo).port, hosts };
}

function lookingAt(t: TestContext, port: number, names: Names): NamedCheck {
  const address = { kind: "tcp", host: "web.test", port } as const;
  const context = checkContext({ type: "http", address, options: {} });
  const check = new NamedCheck(context, address.host, createHttpCheck, names);
  atEnd(t, () => check.close());
  return check;
}

const at = (...ips: readonly string[]) =>
  ips.map((address) => ({ address, family: address.includes(":") ? 6 : 4 }));

test("of two addresses the one that answers is told, and asked for by name", async (t) => {
  const { port, hosts } = await listen(t, "127.0.0.12");
  const names = new Names(new VirtualClock(), async () => at("::2", "127.0.0.12", "127.0.0.11"));
  const check = lookingAt(t, port, names);

  const seen = await runOnce(check);

  assert.equal(summary(seen), "passed");
  assert.equal(seen.facts?.["ip"], "127.0.0.12");
  assert.deepEqual(hosts, [`web.test:${port}`]);
});

test("a service that comes back at another address is found at the next look", async (t) => {
  const clock = new VirtualClock();
  const { port } = await listen(t, "127.0.0.12");
  let answer = at("127.0.0.11");
  const check = lookingAt(t, port, new Names(clock, async () => answer));
  assert.equal(summary(await runOnce(check)), "failed/refused");

  answer = at("127.0.0.12");
  await clock.advance(500);
  await runOnce(check);
  const seen = await runOnce(check);

  assert.equal(seen.facts?.["ip"], "127.0.0.12");
});

test("a name that leads elsewhere is followed though the old address still answers", async (t) => {
  const clock = new VirtualClock();
  const { port } = await listen(t, "127.0.0.11");
  await listen(t, "127.0.0.12", port);
  let answer = at("127.0.0.11");
  const check = lookingAt(t, port, new Names(clock, async () => answer));
  assert.equal((await runOnce(check)).facts?.["ip"], "127.0.0.11");

  answer = at("127.0.0.12");
  await clock.advance(5_000);
  await runOnce(check);

  assert.equal((await runOnce(check)).facts?.["ip"], "127.0.0.12");
});

test("a resolver's outage changes nothing, and a name that is gone leads nowhere after a while", async () => {
  const clock = new VirtualClock();
  let code = "";
  const names = new Names(clock, async () => {
    if (code !== "") throw Object.assign(new Error(code), { code });
    return at("10.0.0.1");
  });
  const askAfter = async (ms: number) => {
    await clock.advance(ms);
    await names.ipsOf("web.test");
    return names.ipsOf("web.test");
  };
  assert.deepEqual(await askAfter(0), ["10.0.0.1"]);

  code = "EAI_AGAIN";
  assert.deepEqual(await askAfter(600_000), ["10.0.0.1"]);
  code = "";
  assert.deepEqual(await askAfter(5_000), ["10.0.0.1"]);
  code = "ENOTFOUND";
  assert.deepEqual(await askAfter(29_000), ["10.0.0.1"]);
  assert.deepEqual(await askAfter(5_000), []);
});

test("a name that nobody asks for is forgotten when others come", async () => {
  const clock = new VirtualClock();
  let answer = at("10.0.0.1");
  const names = new Names(clock, async () => answer);
  await names.ipsOf("old.test");

  answer = at("10.0.0.2");
  await clock.advance(600_000);
  await names.ipsOf("new.test");

  assert.deepEqual(await names.ipsOf("old.test"), ["10.0.0.2"]);
});
