/** Agents with `join_token_file` join, and join again, without an operator. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { replaceFile } from "../../common/tls/files.js";
import { createAuthority, createSelfSigned } from "../../common/tls/issue.js";
import { atEnd } from "../support/at-end.js";
import { lastDuckctlOutput, succeed } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import type { RunningProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import { DAY_MS } from "../support/tls.js";
import { COORDINATOR_SECRETS, tokenInstallation } from "../support/token-installation.js";
import { until } from "../support/until.js";

const redisCli = ({ port }: { readonly port: number }, ...words: readonly string[]): string =>
  execFileSync("redis-cli", ["-p", String(port), ...words], { encoding: "utf8" }).trim();

/** Waits for a matching line among those that are logged from now on. */
function nextLine(program: RunningProgram, pattern: RegExp): Promise<unknown> {
  const earlier = new Set(program.events);
  return program.event((line) => !earlier.has(line) && pattern.test(JSON.stringify(line)));
}

test("agents join with the shared token", async (t) => {
  const grpc = `127.0.0.1:${await freePort()}`;
  const site = await tokenInstallation(t, grpc);
  const path = (name: string): string => join(site.folder, name);
  const { cert, key } = await createAuthority({ cluster: "prod", wallMs: Date.now() });
  site.updateSecret({ "ca.crt": cert, "ca.key": key });
  const config = { "repl-diskless-sync-delay": "0" };
  const first = await startRedis({ config });
  atEnd(t, () => first.stop());
  const second = await startRedis({ config: { ...config, replicaof: `127.0.0.1 ${first.port}` } });
  atEnd(t, () => second.stop());
  assert.equal(redisCli(first, "set", "kept", "yes"), "OK");
  const sentinel = { port: await freePort() };
  const coordinatorConfig = {
    clusters: {
      cache: {
        type: "redis",
        failover: "auto",
        agents: ["a*"],
        health_checks: [{ type: "info", require_role: "primary", every: "1s" }],
      },
    },
    coordinator: { ...COORDINATOR_SECRETS, id: "c1", data_dir: "data", listen: grpc, http: false },
    transports: [{ type: "raft", address: `127.0.0.1:${await freePort()}` }],
  };
  const startAgent = (id: string, more: object = {}) =>
    site.run("duck-agent", {
      agent: {
        id,
        state_dir: id,
        coordinators: [grpc],
        tls: { ca: "trust/ca.crt" },
        join_token_file: "trust/agent-token",
        dns: false,
        http: false,
        ...more,
      },
    });
  const startSecond = () => startAgent("a2", { nodes: [{ cluster: "cache", addr: second.addr }] });
  const a1 = startAgent("a1", { nodes: [{ cluster: "cache", addr: first.addr }], sentinel: sentinel.port });
  // This agent starts with an expired certificate, on a volume that the kubelet has made group-writable.
  const pair = path("a2/tls/agent.pem");
  const expired = await createSelfSigned(
    { role: "agent", name: "a2", cluster: "prod" },
    { wallMs: Date.now() - 100 * DAY_MS },
  );
  await replaceFile(pair, `${expired.cert}${expired.key}`, 0o600);
  execFileSync("chmod", ["-R", "g+rw", path("a2")]);
  let a2 = startSecond();
  const bothConnect = () => Promise.all([a1, a2].map((agent) => nextLine(agent, /stream\.connected/)));
  const switchOverTo = async (server: typeof first): Promise<void> => {
    await until(
      async () => (await site.duckctl("nodes", "promote", "cache", server.addr)).code === 0,
      lastDuckctlOutput,
    );
    await until(() => redisCli(server, "set", "new", "1") === "OK", "the new primary accepts writes");
    await until(
      () => redisCli(sentinel, "sentinel", "get-master-addr-by-name", "cache").endsWith(`\n${server.port}`),
      "the agent names the new primary",
    );
    for (const each of [first, second])
      await until(() => redisCli(each, "get", "kept") === "yes", "the data is kept");
  };

  await nextLine(a1, /agent\.started/);
  assert.equal(redisCli(sentinel, "ping"), "PONG");
  let coordinator = site.run("duck-coordinator", coordinatorConfig);
  await bothConnect();
  assert.match(await succeed(site, "audit", "list"), /join as agent a1 with the shared token/);

  await t.test("not with another CA, a wrong token, or the name of a connected agent", async () => {
    writeFileSync(path("other-ca"), (await createAuthority({ cluster: "prod", wallMs: Date.now() })).cert);
    writeFileSync(path("other-token"), site.secret("admin-token"));
    const twin = startAgent("a1", {
      state_dir: "twin",
      tls: { ca: "other-ca" },
      join_token_file: "other-token",
    });
    await nextLine(twin, /agent\.join_failed.*not signed by a CA in/);
    assert.doesNotMatch(await succeed(site, "audit", "list"), /join as an agent/);

    writeFileSync(path("other-ca"), cert);
    twin.signal("SIGHUP");
    await nextLine(twin, /is not in coordinator\.agent_token_file/);
    writeFileSync(path("other-token"), `${"x".repeat(48)}\n${site.secret("agent-token")}\n`);
    await nextLine(twin, /is still connected/);
    await twin.kill();
  });

  await t.test("again after a lost volume", async () => {
    await succeed(site, "snapshot", "save", path("backup"));
    await a2.kill();
    rmSync(path("a2"), { recursive: true });
    await nextLine((a2 = startSecond()), /stream\.connected/);
  });

  await t.test("again after a restore that lacks the current certificate", async () => {
    await coordinator.kill();
    const restore = site.run("duck-coordinator", coordinatorConfig, "snapshot", "restore", path("backup"));
    assert.equal(await restore.ended, 0, restore.text());
    coordinator = site.run("duck-coordinator", coordinatorConfig);
    await bothConnect();
    await switchOverTo(second);
  });

  await t.test("again after the coordinators lost their data, whose terms were higher", async () => {
    await coordinator.kill();
    rmSync(path("data"), { recursive: true });
    const text = readFileSync(a2.file, "utf8");
    writeFileSync(a2.file, text.replace(grpc, `${grpc}","127.0.0.1:${await freePort()}`));
    a2.signal("SIGHUP");
    await nextLine(a2, /config\.reloaded/);
    coordinator = site.run("duck-coordinator", coordinatorConfig);
    // The primary's agent stays until the new installation has a majority, so the replica registers first.
    await Promise.all([nextLine(a1, /stream\.connected/), nextLine(a2, /has 1 of the 2 addresses/)]);
    writeFileSync(a2.file, text);
    a2.signal("SIGHUP");
    await nextLine(a2, /stream\.connected/);
    await until(() => redisCli(second, "set", "new", "2") === "OK", "the primary accepts writes");
    await switchOverTo(first);
  });

  await t.test("again with a new key after a removal", async () => {
    const revoked = readFileSync(pair, "utf8");

    await Promise.all([
      nextLine(a2, /agent\.joined/),
      succeed(site, "agents", "remove", "a2", "--connected"),
    ]);

    assert.notEqual(readFileSync(pair, "utf8"), revoked);
    await until(async () => (await succeed(site, "nodes", "list")).includes(second.addr), "the node is back");
  });

  // A running program renames its temporary files while they are being read.
  await Promise.all([coordinator.kill(), a1.kill()]);
  const stored = execFileSync("find", [path("data"), path("a1"), "-type", "f", "-exec", "cat", "{}", "+"], {
    maxBuffer: Infinity,
  });
  for (const token of ["agent-token", "admin-token"].map(site.secret))
    assert.ok(!stored.includes(token) && !site.logs().includes(token));
});
