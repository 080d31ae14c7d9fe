/** Runs the Redis commands and applies the settings in the hints of `duckctl failovers check`, as they are printed. Then restarts Redis. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";

import { longTest } from "../support/effort.js";
import { startProblemTier } from "../support/problem-tier.js";
import { checklistOf, partsOf, send, sendAll } from "../support/readiness.js";
import {
  USER_STORES,
  redisCommandsIn,
  settingsIn,
  startFromFiles,
  untilAofWritten,
} from "../support/redis-hints.js";
import type { UserStore } from "../support/redis-hints.js";
import { until } from "../support/until.js";

const FINDINGS = [
  /^Failover needs INFO/,
  /forbids REPLICAOF/,
  /forbids CLIENT PAUSE/,
  /forbids CLIENT KILL/,
  /forbids CONFIG GET, CONFIG SET/,
  /forbids CONFIG REWRITE/,
  /forbids SCAN, DUMP/,
  /^replica-read-only is "no"/,
  /^replica-serve-stale-data is "no"/,
  /^replica-ignore-maxmemory is "no"/,
  /^proto-max-bulk-len is/,
  /^client-query-buffer-limit is/,
  /^maxmemory-policy is allkeys-lru.*confirmed writes/,
  /^Persistence is off|^AOF is off/,
  /^appendfsync is "no"/,
  /^no-appendfsync-on-rewrite suspends/,
  /^min-replicas-to-write is not set/,
];

for (const store of USER_STORES)
  longTest(
    `the commands and settings in the checklist's hints resolve their findings, with users in ${store}`,
    (t) => followAll(t, store),
  );

async function followAll(t: TestContext, store: UserStore): Promise<void> {
  const config = {
    user: "duck on >secret +ping +role +multi +discard",
    "replica-read-only": "no",
    "replica-serve-stale-data": "no",
    "replica-ignore-maxmemory": "no",
    maxmemory: "100mb",
    "maxmemory-policy": "allkeys-lru",
    appendfsync: "no",
    "no-appendfsync-on-rewrite": "yes",
  };
  const primary = await startFromFiles(t, store, { ...config, masterauth: "outdated" });
  const replica = await startFromFiles(t, store, {
    ...config,
    replicaof: `127.0.0.1 ${primary.port}`,
    "proto-max-bulk-len": "10mb",
    "client-query-buffer-limit": "10mb",
  });
  await send(primary, "SET", "kept", "1");
  const checks = "[{type: info, username: duck, password: secret, every: 200ms, timeout: 5s}]";
  const tier = await startProblemTier(
    t,
    `clusters: {cache: {type: redis, failover_policy: {wait_replicas: 1}, nodes: ["${primary.addr}", "${replica.addr}"], health_checks: ${checks}}}`,
  );
  const seen: string[] = [];
  const checklist = checklistOf(tier);
  const withCommands = async () =>
    (await checklist()).filter(
      ({ check, hint }) => check !== "replication-auth" && redisCommandsIn(hint).length > 0,
    );
  let open: Awaited<ReturnType<typeof withCommands>> = [];

  await until(
    async () => {
      open = await withCommands();
      seen.push(...open.map(({ message }) => message));
      const steps = open.map(({ hint }) => ({
        commands: redisCommandsIn(hint, store),
        lines: settingsIn(hint),
      }));
      // Otherwise a later hint would save the change of an earlier one.
      for (const { commands, lines } of steps)
        assert.ok(
          lines.length > 0 || /^(CONFIG REWRITE|ACL SAVE)$/.test(commands.at(-1) ?? ""),
          commands.join(),
        );
      // Rights come first, so that no setting is corrected before it has been reported.
      const rights = steps.filter(({ commands: [first] }) => first?.startsWith("ACL"));
      for (const { commands, lines } of rights.length > 0 ? rights : steps) {
        for (const command of commands) await sendAll([primary, replica], command);
        for (const server of [primary, replica]) await server.addLines(lines);
      }
      return open.length === 0;
    },
    () => `no hint has a command: ${JSON.stringify(open, null, 2)}`,
  );

  assert.deepEqual(
    FINDINGS.filter((finding) => !seen.some((message) => finding.test(message))),
    [],
  );
  const failing = await tier.duckctl("failovers", "check", "cache");
  const [rules, saveUser = "", set] = partsOf(
    failing.out,
    /a user with (.*?)\. (.*) Set masterauth .*\(with (.*), then in its configuration file/,
  );
  for (const command of [
    `ACL SETUSER sync on >other ${rules}`,
    ...redisCommandsIn(saveUser, store),
    `${set} masteruser sync masterauth other`,
  ])
    await sendAll([primary, replica], command);
  for (const server of [primary, replica]) await server.addLines(["masteruser sync", "masterauth other"]);
  await send(primary, "CLIENT", "KILL", "TYPE", "replica");
  await tier.eventually(["failovers", "check", "cache"], ({ out }) => !/^failed/m.test(out));
  await until(async () => /master_link_status:up/.test(await send(replica, "INFO")), "the replica logs in");

  for (const server of [replica, primary]) {
    await untilAofWritten(server);
    await server.restart();
  }
  await until(
    async () => /master_link_status:up/.test(await send(replica, "INFO")),
    "the replica logs in again",
  );
  await tier.eventually(
    ["failovers", "check", "cache"],
    ({ out }) => /^ok +connection/m.test(out) && !/^failed/m.test(out),
  );
  assert.deepEqual(await withCommands(), []);
  assert.equal(await send(primary, "GET", "kept"), "1");
}
