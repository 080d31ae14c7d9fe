/** Failover works with three Redis servers over IPv6 and TLS, and a user with only the documented permissions. */
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Redis } from "ioredis";

import { atEnd } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { freePort } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";

const GUIDE = "docs/how-to/failover-readiness.md";
/** Allows for an earlier failover, if the first primary's agent stalled. */
const WAIT_MS = 120_000;

test("over IPv6 and TLS with a restricted user, a primary is chosen, replaced and demoted", async (t) => {
  const authority = await createTlsTier();
  atEnd(t, () => authority.remove());
  const files = await authority.issue("member", "redis", { hosts: ["::1", "127.0.0.1"] });
  const guide = await readFile(GUIDE, "utf8");
  const rights =
    /^ACL SETUSER duck on >PASSWORD (.+)$/m.exec(guide)?.[1] ?? assert.fail(`${GUIDE} lists no rights`);
  const start = async () => {
    const port = await freePort();
    const server = await startRedis({
      config: {
        bind: "127.0.0.1 ::1",
        "tls-port": String(port),
        "tls-replication": "yes",
        "tls-auth-clients": "no",
        "tls-ca-cert-file": files.ca,
        "tls-cert-file": files.cert,
        "tls-key-file": files.key,
        user: [`ops on >secret ${rights}`, "app on >word ~* +set +get +info", "default on nopass ~* +@all"],
        replicaof: "127.0.0.1 0",
      },
    });
    atEnd(t, () => server.stop());
    return { ...server, addr: `[::1]:${port}`, port };
  };
  const servers = [await start(), await start(), await start()];
  const check = {
    type: "info",
    every: "500ms",
    username: "ops",
    password: "secret",
    tls: { ca_file: files.ca },
  };
  const tier = await startCoordinatorTier(t, {
    yaml: `clusters: ${JSON.stringify({ cache: { type: "redis", failover: "auto", health_checks: [check] } })}`,
  });
  for (const [at, { addr }] of servers.entries()) {
    const file = join(tier.folder, `a${at}.yaml`);
    const agent = {
      id: `a${at}`,
      state_dir: `a${at}`,
      coordinators: tier.members.map(({ grpc }) => grpc),
      nodes: [{ cluster: "cache", addr }],
    };
    await writeFile(file, `agent: ${JSON.stringify(agent)}\n`);
    const program = runProgram("duck-agent", ["-c", file]);
    atEnd(t, () => program.kill());
  }
  const clients = servers.map(({ port }) => {
    const client = new Redis({
      host: "::1",
      port,
      username: "app",
      password: "word",
      tls: { ca: authority.ca },
      maxRetriesPerRequest: 0,
      commandTimeout: 1_000,
    });
    client.on("error", () => undefined);
    atEnd(t, () => client.disconnect());
    return client;
  });
  const callAll = (name: "get" | "set" | "info", ...args: string[]): Promise<readonly unknown[]> =>
    Promise.all(clients.map((each) => each.call(name, ...args).catch(() => "")));
  /**
   * Writes until two servers have the key, because a busy machine may change the primary at any time. Resolves with the
   * primary's 1-based position.
   */
  const untilReplicated = (key: string): Promise<number> =>
    until(
      async () => {
        const at = (await callAll("set", key, "1")).indexOf("OK");
        const having = (await callAll("get", key)).filter((value) => value === "1");
        return at >= 0 && having.length >= 2 && at + 1;
      },
      `two have ${key}`,
      WAIT_MS,
    );

  await untilReplicated("before");
  await until(
    async () => ((await tier.duckctl("nodes", "list")).out.match(/ replica /g)?.length ?? 0) === 2,
    "two replicas",
  );
  const first = await untilReplicated("before");
  await servers[first - 1]?.kill("SIGSTOP");
  await untilReplicated("after");
  await servers[first - 1]?.kill("SIGCONT");

  await until(
    async () =>
      (await callAll("info", "replication")).filter((text) =>
        /role:slave[^]*master_link_status:up/.test(String(text)),
      ).length === 2,
    "the old one follows",
  );
  const values = await until(async () => {
    const answers = await callAll("get", "before");
    return !answers.includes("") && answers;
  }, "all answer");
  assert.deepEqual(values, ["1", "1", "1"]);
});
