/** Adopts and restores servers with ACL users and a renamed command, while parts of the deployment fail. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";

import { sendOnce } from "../../cli/sentinels/resp-client.js";
import { rejectedCommands } from "../../cli/sentinels/redis-servers.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { startRealSentinel } from "../support/real-sentinel.js";
import { startRedis } from "../support/redis-server.js";
import { startTestAgent } from "../support/test-agent.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

const NAME = "Redis.prod:6379";
const RIGHTS =
  "allchannels +multi +slaveof +ping +exec +subscribe +config|rewrite +publish +info +client|setname +client|kill";

function send({ port }: { readonly port: number }, line: string): Promise<string> {
  const [command = "", ...args] = line.split(" ");
  return sendOnce("Redis", { address: `127.0.0.1:${port}`, tls: false, login: {} }, command, ...args).then(
    String,
  );
}

test("a Sentinel with its own Redis user", async (t) => {
  const folder = await temporaryFolder(t);
  const config = {
    user: [`sen on >old ${RIGHTS}`, "duck on >quack +info +ping"],
    "rename-command": "SLAVEOF hidden",
  };
  const primary = await startRedis({ config });
  const replica = await startRedis({ config: { ...config, replicaof: `127.0.0.1 ${primary.port}` } });
  atEnd(t, () => Promise.all([primary.stop(), replica.stop()]));
  await until(async () => (await send(primary, "INFO")).includes("state=online"), "the replica is in sync");
  const setUser = (rules: string) =>
    Promise.all([primary, replica].map((each) => send(each, `ACL SETUSER ${rules}`)));
  const sentinel = await startRealSentinel(t, [
    `sentinel monitor ${NAME} 127.0.0.1 ${primary.port} 1`,
    `sentinel auth-user ${NAME} sen`,
    `sentinel auth-pass ${NAME} old`,
  ]);
  const masters = (): Promise<string> => send(sentinel, "SENTINEL masters").catch(String);
  await until(async () => (await masters()).includes("num-slaves,1"), "Sentinel finds the replica");
  const tier = await startTestTier({ yaml: "clusters: {}" });
  atEnd(t, () => tier.stop());
  const startAgent = () => startTestAgent(t, tier, "agent: {id: a1, dns: false, http: false}");
  const stopAgent = startAgent();
  const write = (name: string, ...lines: readonly string[]): string => {
    writeFileSync(join(folder, name), lines.join("\n"));
    return join(folder, name);
  };
  const saved = join(folder, "saved.json");
  const adopt = [
    "sentinels",
    "adopt",
    `127.0.0.1:${sentinel.port}`,
    `--save=${saved}`,
    "--without-endpoint",
    "--sentinel-conf",
    write("duck.conf", `sentinel auth-user ${NAME} duck`, `sentinel auth-pass ${NAME} quack`),
    "--sentinel-conf",
    write("copy.conf", readFileSync(sentinel.file, "utf8")),
  ];
  const restore = [
    "sentinels",
    "restore",
    saved,
    "--sentinel-conf",
    write("new.conf", `sentinel auth-pass ${NAME} new`, `sentinel rename-command ${NAME} slaveof hidden`),
  ];
  const mode = async () => /failover: (\w+)/.exec(await succeed(tier, "config", "show"))?.[1];
  const snapshot = async () => [await mode(), existsSync(saved), (await masters()).includes(NAME)];
  const refuses = async (args: readonly string[], expected: RegExp): Promise<void> => {
    const before = await snapshot();
    const { code, err } = await tier.duckctl(...args);
    assert.match(err, expected);
    assert.notEqual(code, 0);
    assert.deepEqual(await snapshot(), before);
  };

  await t.test("each command of Sentinel's transaction is probed, and none is executed", async () => {
    for (const [rules, expected] of [
      ["on", []],
      ["-exec", ["EXEC"]],
      ["-config -client", ["CONFIG REWRITE", "CLIENT KILL"]],
      ["-multi -config", []],
      ["-multi -slaveof", ["SLAVEOF"]],
    ] as const) {
      await setUser(`probe reset on >p ${RIGHTS} ${rules}`);
      const found = await rejectedCommands(
        { address: primary.addr, tls: false, login: { username: "probe", password: "p" } },
        { name: NAME, options: [["rename-command", "SLAVEOF", "hidden"]] },
      );
      assert.deepEqual(
        found.map(({ message }) => /forbids (.*) for user/.exec(message)?.[1]),
        expected,
      );
    }
    const info = await send(primary, "INFO all");
    assert.match(info, /role:master/);
    assert.doesNotMatch(info, /(rewrite|kill):calls=[1-9]/);
  });

  await t.test("a read-only user can observe, but not take over", async () => {
    await succeed(tier, ...adopt, "--observe");

    await refuses(adopt, /checklist failed.*\n.*give the health check another user/);
    await setUser("duck +@all allkeys allchannels");
  });

  await t.test("Ctrl-C undoes the takeover, and says so", async () => {
    const interrupt = new AbortController();
    const { err } = await runDuckctl(adopt, {
      env: { DUCK_SERVER: tier.coordinator.grpcAddress },
      signal: interrupt.signal,
      out: (text) => void (String(text).includes("automatic failover") && interrupt.abort()),
    });

    assert.match(err, /Interrupted. The changes were undone/);
    assert.deepEqual(await snapshot(), ["observe", false, true]);
  });

  await t.test(
    "a Sentinel that cannot save needs --force, and failover: auto beside it is reported",
    async (sub) => {
      const yaml = (await succeed(tier, "config", "show")).replace("failover: observe", "failover: auto");
      await succeed(tier, "config", "apply", "-f", write("auto.yaml", yaml), "--yes");
      // Unlike a file mode, a missing directory also stops root.
      const directory = dirname(sentinel.file);
      renameSync(directory, join(folder, "moved"));
      atEnd(sub, () => renameSync(join(folder, "moved"), directory));

      await refuses(adopt, /has failover: auto already.*cannot save its sentinel.conf.*--force/s);
      await succeed(tier, ...adopt, "--force");

      assert.deepEqual(await snapshot(), ["auto", true, false]);
      await refuses(restore, /cannot save its sentinel.conf/);
    },
  );

  await t.test(
    "restore refuses if Sentinel could log in but not promote, or if an agent is lost",
    async () => {
      await refuses(restore.slice(0, 3), /SLAVEOF is renamed or disabled.*\n.*sentinel rename-command/);
      await setUser("sen resetpass >new");
      await send(replica, "ACL SETUSER sen -slaveof");
      await stopAgent();
      await tier.eventually(["agents", "list"], ({ out }) => !out.includes(" connected"));

      await refuses(
        restore,
        new RegExp(`: ${replica.addr} forbids SLAVEOF for user sen[^;]*; agent a1 is not connected`),
      );
    },
  );

  await t.test("a new password keeps Sentinel's user, and Sentinel can fail over", async () => {
    await setUser("sen +slaveof");
    startAgent();
    await tier.eventually(["agents", "list"], ({ out }) => out.includes(" connected"));

    await succeed(tier, ...restore);

    assert.ok(readFileSync(sentinel.file, "utf8").includes(`auth-user ${NAME} sen\n`));
    await send(sentinel, `SENTINEL failover ${NAME}`);
    // Sentinel closes the connections of all clients when it promotes a server.
    await until(
      async () => (await send(replica, "ROLE").catch(String)).startsWith("master"),
      "Sentinel promotes the replica",
    );
  });
});
