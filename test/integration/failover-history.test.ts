/** Each change of a primary is told step by step, with what it cost. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { atEnd } from "../support/at-end.js";
import { openPage, startBrowser } from "../support/browser.js";
import { succeed } from "../support/duckctl.js";
import { startRedis } from "../support/redis-server.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

test("a planned change loses nothing, and one after a death tells what was lost once the old primary is back", async (t) => {
  const old = await startRedis();
  const config = { replicaof: `127.0.0.1 ${old.port}`, "repl-diskless-sync-delay": "0" };
  const next = await startRedis({ config });
  atEnd(t, () => Promise.all([old.stop(), next.stop()]));
  const [one, two] = [client(t, old.port), client(t, next.port)];
  const tier = await startTestTier({
    yaml: `
clusters:
  cache:
    type: redis
    nodes: ["${old.addr}", "${next.addr}"]
    health_checks: [{type: info, require_role: primary, every: 100ms, timeout: 500ms}]
`,
  });
  atEnd(t, () => tier.stop());
  await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");

  await succeed(tier, "nodes", "promote", "cache", next.addr);
  const planned = await succeed(tier, "failovers", "show");
  assert.match(planned, new RegExp(`^${next.addr} as the primary of cache in place of ${old.addr}: done\n`));
  assert.match(planned, /Cost: no writes for \d[^;\n]*; none was lost\n/);
  assert.match(planned, new RegExp(`ms  ${old.addr} holds writes back.*ms  ${next.addr} leads\n`, "s"));

  await until(async () => (await one.info("replication")).includes("master_link_status:up"), "it follows");
  // The other one is without a link, and cannot make another one, when the last write comes.
  await old.kill("SIGSTOP");
  await two.call("CLIENT", "KILL", "TYPE", "replica");
  await two.set("late", "1");
  await next.kill("SIGSTOP");
  await old.kill("SIGCONT");
  await tier.eventually(["nodes", "list"], ({ out }) => new RegExp(`${next.addr} +down`).test(out));
  await succeed(tier, "nodes", "promote", "cache", old.addr);
  const unplanned = await succeed(tier, "failovers", "show");
  assert.match(
    unplanned,
    /no writes for at least .*; whether writes were lost shows only if the old primary comes back with its data/,
  );
  assert.match(unplanned, new RegExp(`${next.addr} is down: .*ms  ${old.addr} leads\n`, "s"));
  await next.kill("SIGCONT");

  const isTold = new RegExp(`[1-9]\\d* bytes of them were lost.*${next.addr} is back, with`, "s");
  await tier.eventually(["failovers", "show"], ({ out }) => isTold.test(out));
  const page = await openPage(await startBrowser(t), `http://${tier.coordinator.httpAddress}/cache`);
  await page.getByText(/without writes, \d+ bytes lost/).click();
  await page.getByText(`${next.addr} is back, with`).waitFor();
  assert.deepEqual(page.complaints, []);
  assert.match(await succeed(tier, "events"), /bytes of writes never reached/);
  assert.match(await succeed(tier, "explain", "cache", old.addr), /Changes of the primary\n +\d+: /);
});

function client(t: TestContext, port: number): Redis {
  const made = new Redis(port, "127.0.0.1", { maxRetriesPerRequest: null });
  made.on("error", () => undefined);
  atEnd(t, () => made.disconnect());
  return made;
}
