/** Follows the migration manual with Sentinels that have been through failovers, while a Sentinel client writes. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { sendOnce } from "../../cli/sentinels/resp-client.js";
import { messageOf } from "../../common/errors.js";
import { parseInfo } from "../../common/redis/info-text.js";
import { atEnd } from "../support/at-end.js";
import { followPage } from "../support/docs/follow.js";
import { blocksOf } from "../support/docs/markdown.js";
import { rightsForObserving } from "../support/docs/observing-rights.js";
import { until } from "../support/until.js";

const PAGE = "docs/how-to/migrate-from-sentinel.md";
/** Logins, the writer, replication, and the Sentinels' hellos. */
const OTHER_SENDERS = /^(auth|hello|client\|setinfo|select|sadd|wait|blpop|replconf|publish)$/;

type Ports = {
  readonly servers: readonly number[];
  readonly sentinels: readonly number[];
  readonly ours: number;
};

test("observe, adopt, fail over, restore and fail over again: no write fails outside the failovers", async (t) => {
  let ports!: Ports;
  let writer!: ReturnType<typeof startWriter>;
  let statistics: ReadonlyMap<string, string> = new Map();
  const passed: string[] = [];
  const rights = rightsForObserving();
  const blocks = blocksOf(readFileSync(new URL(`../../${PAGE}`, import.meta.url), "utf8"));

  await followPage(t, blocks, PAGE, async (command, run, portOf) => {
    const step = /--dry-run|--observe|--save(?= ~)|restore|^kill(?= -9)/.exec(command)?.[0];
    if (step === undefined) return run();
    if (step === "--dry-run") {
      ports = {
        servers: [6401, 6402, 6403].map(portOf),
        sentinels: [6411, 6412, 6421].map(portOf),
        ours: portOf(6422),
      };
      await failOverTwice(ports);
      writer = startWriter(t, ports);
      statistics = await commandStatistics(ports);
      await blockClient(t, ports);
    }
    if (step === "--save") {
      let used: readonly string[] = [];
      await until(
        async () => {
          used = [...(await commandStatistics(ports))]
            .filter(([key, counts]) => statistics.get(key) !== counts)
            .map(([key]) => key.replace(/^\d+ cmdstat_/, ""));
          return ["config|get", "pfcount", "sadd"].every((name) => used.includes(name));
        },
        () => `the servers are checked and written to: ${used.join()}`,
      );
      assert.deepEqual(
        used.filter((name) => !rights.includes(`+${name}`) && !OTHER_SENDERS.test(name)),
        [],
      );
    }
    if (step === "kill") await writer.duringFailover(run);
    else await run();
    await writer.progress();
    passed.push(step);
    if (step === "--save")
      for (const port of ports.sentinels) assert.deepEqual(await sentinel(port, "masters"), []);
  });

  const { acknowledged, failures, stored } = await writer.stop();
  assert.deepEqual(passed, ["--dry-run", "--observe", "--save", "kill", "restore", "kill"]);
  assert.deepEqual(failures, []);
  assert.deepEqual(
    acknowledged.filter((value) => !stored.has(value)),
    [],
  );
  // Only a failover by the Sentinels raises the epoch that restore has reset.
  await until(
    async () => /config-epoch,[1-9]/.test(String(await sentinel(ports.sentinels[0] ?? 0, "masters"))),
    "Sentinel has failed over",
  );
  t.diagnostic(`${acknowledged.length} acknowledged writes`);
});

function sentinel(port: number, ...args: readonly string[]): Promise<unknown> {
  const target = { address: `127.0.0.1:${port}`, tls: false, login: { password: "sentinel-secret" } };
  return sendOnce("Sentinel", target, "SENTINEL", ...args);
}

/** A queue worker, which makes the health check probe for a write pause. */
async function blockClient(t: TestContext, { sentinels }: Ports): Promise<void> {
  const [, port] = (await sentinel(sentinels[0] ?? 0, "get-master-addr-by-name", "cache")) as string[];
  const worker = new Redis(Number(port), "127.0.0.1", {
    password: "redis-secret",
    retryStrategy: () => null,
  });
  atEnd(t, () => worker.disconnect());
  worker
    .on("error", () => undefined)
    .blpop("queue", 0)
    .catch(() => undefined);
}

async function commandStatistics({ servers }: Ports): Promise<ReadonlyMap<string, string>> {
  const all = new Map<string, string>();
  for (const port of servers) {
    const target = { address: `127.0.0.1:${port}`, tls: false, login: { password: "redis-secret" } };
    for (const [name, counts] of parseInfo(String(await sendOnce("Redis", target, "INFO", "commandstats"))))
      all.set(`${port} ${name}`, counts);
  }
  return all;
}

async function failOverTwice({ sentinels }: Ports): Promise<void> {
  const settled = async (epoch: number): Promise<void> => {
    const expected = new RegExp(
      `flags,master,link.*config-epoch,${epoch},num-slaves,2,num-other-sentinels,2(.*?master-link-status,ok){2}`,
    );
    for (const port of sentinels) {
      let view = "";
      await until(
        async () =>
          expected.test(
            (view = String([await sentinel(port, "masters"), await sentinel(port, "replicas", "cache")])),
          ),
        () => `epoch ${epoch}: ${view}`,
      );
    }
  };
  const setPeriods = async (infoMs: number, helloMs: number): Promise<void> => {
    for (const port of sentinels)
      await until(
        () =>
          sentinel(port, "debug", "info-period", String(infoMs), "publish-period", String(helloMs)).catch(
            () => null,
          ),
        "Sentinel starts",
      );
  };
  await setPeriods(500, 500);
  await settled(0);
  for (const epoch of [1, 2]) {
    await until(
      () => sentinel(sentinels[epoch] ?? 0, "failover", "cache").catch(() => null),
      "Sentinel starts a failover",
    );
    await settled(epoch);
  }
  // The migration runs against the default timing.
  await setPeriods(10_000, 2_000);
}

/** Never retries. Of its two clients one stays connected, and one looks up the primary for every write. */
function startWriter(t: TestContext, { sentinels, ours }: Ports) {
  const connect = (): Redis =>
    new Redis({
      name: "cache",
      sentinels: [...sentinels, ours].map((port) => ({ host: "127.0.0.1", port })),
      password: "redis-secret",
      sentinelPassword: "sentinel-secret",
      updateSentinels: false,
      retryStrategy: () => null,
      sentinelRetryStrategy: () => null,
    }).on("error", () => undefined);
  const [acknowledged, failures]: [string[], string[]] = [[], []];
  const state = { isRunning: true, isFailingOver: false, successes: 0, kills: 0 };
  let lasting = connect();
  const loop = async (): Promise<void> => {
    for (let count = 0; state.isRunning; count++) {
      const client = count % 5 === 4 ? connect() : lasting;
      const hasReplica = state.kills < 2;
      try {
        await client.sadd("written", count);
        // Replication is asynchronous, so only WAIT promises that a write survives a crash.
        if (!hasReplica || (await client.wait(1, 2_000)) > 0) acknowledged.push(String(count));
        state.successes++;
      } catch (thrown) {
        if (!state.isFailingOver) failures.push(`write ${count}: ${messageOf(thrown)}`);
        state.successes = 0;
        await delay(200);
        lasting.disconnect();
        lasting = connect();
      }
      if (client !== lasting) client.disconnect();
      await delay(20);
    }
  };
  const ended = loop();
  const halt = (): Promise<void> => {
    state.isRunning = false;
    return ended;
  };
  atEnd(t, () => halt().then(() => lasting.disconnect()));
  const progress = async (count = 100): Promise<void> => {
    state.successes = 0;
    await until(
      () => state.successes >= count,
      () => `writes succeed: ${failures.slice(-3).join()}`,
      120_000,
    );
  };
  return {
    progress,
    /** A failover ends when both clients have written to the new primary. */
    duringFailover: async (kill: () => Promise<void>): Promise<void> => {
      state.isFailingOver = true;
      await kill();
      state.kills++;
      await progress(6);
      state.isFailingOver = false;
    },
    stop: async () => {
      await halt();
      return { acknowledged, failures, stored: new Set(await lasting.smembers("written")) };
    },
  };
}
