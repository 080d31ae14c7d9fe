import assert from "node:assert/strict";
import { readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { createSelfSigned } from "../../common/tls/issue.js";
import { readTlsMaterial } from "../../common/tls/material.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { runDuckctl } from "../../test/support/duckctl.js";

async function newCa(t: TestContext, cluster = "prod") {
  const dir = await temporaryFolder(t);
  const path = (name: string): string => join(dir, name);
  const read = (name: string): string => readFileSync(path(name), "utf8");
  const run = (...args: string[]) => runDuckctl(["tls", ...args, "--dir", dir]);
  await run("init", "--cluster", cluster, "--name", "c1", "--host", "c1.test");
  return {
    dir,
    path,
    read,
    run,
    write: (name: string, text: string) => writeFileSync(path(name), text),
    load: (cert = "member-c1.crt", key = "member-c1.key") =>
      readTlsMaterial({ ca: path("ca.crt"), cert: path(cert), key: path(key) }, {}),
    assertRefuses: async (args: string[], message: RegExp) => {
      const before = readdirSync(dir).map(read);
      const { code, err } = await run(...args);
      assert.match(err, message);
      assert.deepEqual([code, readdirSync(dir).map(read)], [2, before]);
    },
  };
}

const REPLACE = ["issue", "member", "c1", "--replace"];

test("with two CAs in ca.crt, the one that matches ca.key signs, and both stay trusted", async (t) => {
  const next = await newCa(t);
  for (const args of [["renew"], ["renew", "--all", "--authority"], REPLACE]) {
    const host = await newCa(t);
    host.write("ca.crt", host.read("ca.crt") + next.read("ca.crt"));
    host.write("ca.key", next.read("ca.key"));

    await host.run(...args);

    const { own, authorities } = await host.load();
    assert.deepEqual(
      [own.issuer, own.hosts[0], authorities.length],
      [(await next.load()).own.issuer, "c1.test", 2],
    );
  }
});

test("a CA that is not trusted yet, or has another installation's name, replaces nothing", async (t) => {
  const [host, next, other] = [await newCa(t), await newCa(t), await newCa(t, "other")];

  await next.assertRefuses(["renew", host.path("member-c1.crt")], /does not contain the CA/);
  await next.assertRefuses([...REPLACE, "--out", host.dir], /does not contain the CA/);
  host.write("ca.key", other.read("ca.key"));
  for (const args of [["renew", "--all"], ["renew", "--authority"], REPLACE])
    await host.assertRefuses(args, /is not the key of a CA in/);
  host.write("ca.crt", host.read("ca.crt") + other.read("ca.crt"));
  for (const args of [["renew", "--all"], REPLACE]) await host.assertRefuses(args, /tls init --cluster prod/);
});

test("renew keeps a certificate together with its key, and leaves a joined agent's alone", async (t) => {
  const host = await newCa(t);
  const agent = await createSelfSigned(
    { role: "agent", name: "a1", cluster: "prod" },
    { wallMs: Date.now() },
  );
  host.write("agent.pem", agent.cert + agent.key);
  host.write("cert.pem", host.read("member-c1.crt"));
  host.write("both.pem", host.read("member-c1.crt") + host.read("member-c1.key"));
  rmSync(host.path("agent-c1.key"));

  await host.assertRefuses(["renew", host.path("agent.pem")], /self-signed/);
  await host.assertRefuses(["renew", host.path("cert.pem")], /its key is not in/);
  assert.equal((await host.run("renew", host.path("both.pem"), host.path("agent-c1.crt"))).code, 0);
  assert.notEqual((await host.load("both.pem", "both.pem")).key, host.read("member-c1.key"));
});
