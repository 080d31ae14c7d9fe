/** Follows the checklist's hints that ask for a changed redis.conf or policy, on two real servers. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";

import type { FailoverPolicy } from "../../common/config/schema/modules/failover-policy.js";
import { temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { check, start } from "../support/readiness.js";
import type { RedisProgram } from "../support/redis-server.js";

type Setup = {
  /** The settings of the first and the second server. */
  readonly configs: readonly [Settings, Settings];
  readonly policy?: Partial<FailoverPolicy>;
  readonly program?: RedisProgram;
};
type Settings = Readonly<Record<string, string>>;
type Case = Setup & { readonly finding: RegExp; readonly follow: (hint: string, setup: Setup) => Setup };

/** Puts the first setting that a hint quotes into both files. */
function setQuoted(hint: string, setup: Setup): Setup {
  const [, name = "", value = ""] = /`(?:CONFIG SET )?([a-z-]+) (\w+)`/.exec(hint) ?? assert.fail(hint);
  const [first, second] = setup.configs;
  return {
    ...setup,
    configs: [
      { ...first, [name]: value },
      { ...second, [name]: value },
    ],
  };
}

function setSame(hint: string, { configs: [first, second] }: Setup): Setup {
  const [, name = ""] = /^Set the same (\S+) on every node /.exec(hint) ?? assert.fail(hint);
  return { configs: [first, { ...second, [name]: first[name] ?? "" }] };
}

function removeWaitAof(hint: string, setup: Setup): Setup {
  assert.match(hint, /remove failover_policy\.wait_aof/i);
  return { ...setup, policy: { waitReplicas: 1 } };
}

const CONFIRMED = { program: "valkey-server", policy: { waitReplicas: 1, waitAof: true } } as const;
const AOF = { appendonly: "yes" };

const CASES: readonly Case[] = [
  { finding: /^databases is 4/, configs: [{}, { databases: "4" }], follow: setQuoted },
  { finding: /^maxmemory is/, configs: [{ maxmemory: "90mb" }, { maxmemory: "50mb" }], follow: setQuoted },
  { finding: /^maxmemory is .* lower than/, configs: [{}, { maxmemory: "50mb" }], follow: setQuoted },
  { finding: /^Only RDB snapshots/, configs: [AOF, { save: "60 1" }], follow: setQuoted },
  { finding: /^Persistence is off .* enabled on other nodes/, configs: [AOF, {}], follow: setQuoted },
  { finding: /^Persistence is off .* all data is lost/, configs: [{}, {}], follow: setQuoted },
  {
    finding: /^appendfsync is "no".*writes$/,
    configs: [AOF, { ...AOF, appendfsync: "no" }],
    follow: setQuoted,
  },
  {
    finding: /^appendfsync is everysec/,
    configs: [AOF, AOF],
    policy: { waitReplicas: 1 },
    follow: setQuoted,
  },
  {
    finding: /^appendfsync is everysec.* confirmed ones/,
    ...CONFIRMED,
    configs: [AOF, AOF],
    policy: { waitReplicas: 1 },
    follow: (hint, setup) => {
      assert.match(hint, /Or confirm writes with WAITAOF and set failover_policy\.wait_aof$/);
      return { ...setup, ...CONFIRMED };
    },
  },
  {
    finding: /has no WAITAOF/,
    configs: [AOF, AOF],
    policy: CONFIRMED.policy,
    follow: (hint, setup) => {
      assert.match(hint, /^Upgrade to .* Valkey/);
      return { ...setup, program: "valkey-server" };
    },
  },
  {
    finding: /^wait_aof is set, but Redis/,
    ...CONFIRMED,
    program: "redis-server",
    configs: [AOF, AOF],
    follow: removeWaitAof,
  },
  { finding: /AOF is off .* WAITAOF cannot/, ...CONFIRMED, configs: [AOF, {}], follow: removeWaitAof },
  {
    finding: /WAITAOF times out/,
    ...CONFIRMED,
    configs: [AOF, { ...AOF, appendfsync: "no" }],
    follow: removeWaitAof,
  },
  {
    finding: /^maxmemory-policy is .* but not on/,
    configs: [{ maxmemory: "90mb", "maxmemory-policy": "allkeys-lru" }, { maxmemory: "90mb" }],
    follow: setSame,
  },
  { finding: /^wait_aof is set, but AOF is off/, ...CONFIRMED, configs: [AOF, {}], follow: setQuoted },
  {
    finding: /^wait_aof is set, but appendfsync/,
    ...CONFIRMED,
    configs: [AOF, { ...AOF, appendfsync: "no" }],
    follow: setQuoted,
  },
  {
    finding: /WAITAOF stalls/,
    ...CONFIRMED,
    configs: [AOF, { ...AOF, "no-appendfsync-on-rewrite": "yes" }],
    follow: setQuoted,
  },
  {
    finding: /^repl-diskless-load is/,
    ...CONFIRMED,
    configs: [AOF, { ...AOF, "repl-diskless-load": "flush-before-load" }],
    follow: setQuoted,
  },
  {
    finding: /is renamed or disabled/,
    configs: [{}, { "rename-command": "SCAN hidden" }],
    follow: (hint) => {
      assert.match(hint, /^Remove the rename-command line/);
      return { configs: [{}, {}] };
    },
  },
  {
    finding: /larger than max_backup_size/,
    configs: [{}, {}],
    policy: { maxBackupBytes: -1 },
    follow: (hint, setup) => {
      assert.match(hint, /^Raise clusters\.cache\.failover_policy\.max_backup_size/);
      return { ...setup, policy: { maxBackupBytes: 2 ** 30 } };
    },
  },
];

async function findingsOf(t: TestContext, { configs, policy = {}, program = "redis-server" }: Setup) {
  const servers = await Promise.all(
    configs.map(async (config) => {
      const dir = await temporaryFolder(t);
      const configFile = join(dir, "redis.conf");
      await writeFile(
        configFile,
        Object.entries(config)
          .map(([name, value]) => `${name} ${value}\n`)
          .join(""),
      );
      // The test server's default would override `save` in the file.
      return start(t, { save: config["save"] ?? "" }, { dir, configFile, program });
    }),
  );
  const { items } = await check(servers, {}, { policy });
  await Promise.all(servers.map((server) => server.stop()));
  return items.filter(({ result }) => result !== "ok");
}

for (const { finding, follow, ...setup } of CASES)
  longTest(`the hint for ${finding.source} resolves it`, async (t) => {
    const before = await findingsOf(t, setup);
    const { hint } =
      before.find(({ message }) => finding.test(message)) ?? assert.fail(JSON.stringify(before));

    const after = await findingsOf(t, follow(hint, setup));

    assert.deepEqual(
      after.filter(({ message, result }) => finding.test(message) || result === "failed"),
      [],
    );
  });
