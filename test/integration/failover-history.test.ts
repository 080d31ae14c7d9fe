/** The failover history reports each change of primary step by step, with its downtime and data loss. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { formatAddress } from "../../common/model/address.js";
import { atEnd } from "../support/at-end.js";
import { openPage, startBrowser } from "../support/browser.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { listenForTest } from "../support/listening.js";
import { startRedis } from "../support/redis-server.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

longTest(
  "a switchover loses no data, and a failover reports its data loss once the former primary is back",
  async (t) => {
    const old = await startRedis();
    const config = { replicaof: `127.0.0.1 ${old.port}` };
    const next = await startRedis({ config });
    atEnd(t, () => Promise.all([old.stop(), next.stop()]));
    const [one, two] = [client(t, old.port), client(t, next.port)];
    const notified: string[] = [];
    const receiver = createServer((request, response) => {
      void json(request).then((body) => {
        notified.push((body as { text: string }).text);
        response.end();
      });
    });
    const { address } = await listenForTest(t, receiver);
    const tier = await startTestTier({
      yaml: `
clusters:
  cache:
    type: redis
    nodes: ["${old.addr}", "${next.addr}"]
    health_checks: [{type: info, require_role: primary, every: 100ms, timeout: 500ms}]
    triggers: [{name: people, do: {type: notify, via: url, url: "http://${formatAddress(address)}/"}}]
    incidents: {wait: 1h}
`,
    });
    atEnd(t, () => tier.stop());
    await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");

    await succeed(tier, "nodes", "promote", "cache", next.addr);
    const planned = await succeed(tier, "failovers", "show");
    assert.match(
      planned,
      new RegExp(
        `^cache: switched over from ${old.addr} to ${next.addr} at .*; writes were unavailable for \\d`,
      ),
    );
    assert.match(planned, /Data loss: none\n/);
    assert.match(
      planned,
      new RegExp(`ms  ${old.addr} stopped accepting writes.*ms  ${next.addr} is the primary\n`, "s"),
    );

    await until(async () => (await one.info("replication")).includes("master_link_status:up"), "it follows");
    // The replica is disconnected and cannot reconnect, so it misses the last write.
    await old.kill("SIGSTOP");
    await two.call("CLIENT", "KILL", "TYPE", "replica");
    // Without the pause, the leader could see that write before the freeze, and would know the loss.
    await two.pipeline().set("late", "1").call("CLIENT", "PAUSE", "3000", "ALL").exec();
    await next.kill("SIGSTOP");
    await old.kill("SIGCONT");
    await tier.eventually(["nodes", "list"], ({ out }) => new RegExp(`${next.addr} +down`).test(out));
    const refused = await tier.duckctl("nodes", "promote", "cache", old.addr);
    assert.match(refused.err, new RegExp(`${next.addr} may still accept writes.*--force`, "s"));
    await succeed(tier, "nodes", "promote", "cache", old.addr, "--force");
    const unplanned = await succeed(tier, "failovers", "show");
    assert.match(
      unplanned,
      new RegExp(
        `^cache: failed over from ${next.addr} to ${old.addr} at .*unavailable for .*Data loss: unknown`,
        "s",
      ),
    );
    assert.match(unplanned, new RegExp(`${next.addr} is down: .*ms  ${old.addr} is the primary\n`, "s"));
    await next.kill("SIGCONT");

    const lossReport = new RegExp(`[1-9]\\d* bytes of writes never reached.*${next.addr} is back, with`, "s");
    await tier.eventually(["failovers", "show"], ({ out }) => lossReport.test(out));
    const page = await openPage(await startBrowser(t), `http://${tier.coordinator.httpAddress}/cache`);
    const history = page.getByRole("region", { name: "Failover history" });
    await history.getByText(/^[1-9]\d* bytes of writes never reached the new primary$/).waitFor();
    await history.getByText(`${next.addr} is back, with`).waitFor();
    const backupsOnPage = async () => (await page.locator("main").innerText()).match(/\.rdb/g)?.length;
    await history.getByText("Backup", { exact: true }).waitFor();
    assert.equal(await backupsOnPage(), 1);

    // Every view shows the same summary, even after the cluster is healthy again.
    const [summary = ""] = unplanned.split("\n");
    const status = await tier.eventually(["status", "--check"], ({ out }) => out.includes("No problems"));
    assert.equal(status.code, 0);
    assert.ok(status.out.includes(`Recent failovers\n${summary}.`), status.out);
    const { recentFailovers } = JSON.parse(await succeed(tier, "status", "-o", "json")) as {
      recentFailovers: readonly { summary: string; from: string }[];
    };
    assert.deepEqual([recentFailovers[0]?.summary, recentFailovers[0]?.from], [summary, next.addr]);
    await until(() => notified.some((text) => text.includes("Data loss")), "the loss is notified");
    assert.ok(
      notified.every((text) => text.startsWith(summary)),
      notified.join("\n"),
    );
    assert.ok((await succeed(tier, "events")).includes(summary));
    const metrics = await (await fetch(`http://${tier.coordinator.httpAddress}/metrics`)).text();
    assert.ok(metrics.includes(`summary="${summary}"} 1`));
    assert.match(
      metrics,
      /^clusterduck_failovers_total\{cluster="cache",kind="failover",outcome="done"\} 1$/m,
    );
    assert.match(
      metrics,
      /^clusterduck_failovers_total\{cluster="cache",kind="failover",outcome="undone"\} 0$/m,
    );
    assert.match(metrics, /^clusterduck_last_failover_lost_bytes\{cluster="cache",kind="failover"\} [1-9]/m);
    await page.getByRole("link", { name: "Overview" }).click();
    await page.getByRole("region", { name: "Recent failovers" }).getByText(summary).waitFor();
    await page.getByRole("region", { name: "Recent events" }).getByRole("listitem").first().waitFor();
    assert.equal(await backupsOnPage(), 1);
    assert.deepEqual(page.complaints, []);
    assert.match(await succeed(tier, "events"), /bytes of writes never reached/);
    assert.match(await succeed(tier, "explain", "cache", old.addr), /Failover history\n +\d+: /);
  },
);

longTest("with wait_replicas, the API and the web UI show the proof for confirmed writes", async (t) => {
  const old = await startRedis();
  const next = await startRedis({ config: { replicaof: `127.0.0.1 ${old.port}` } });
  atEnd(t, () => Promise.all([old.stop(), next.stop()]));
  const tier = await startTestTier({
    yaml: `
clusters:
  cache:
    type: redis
    failover_policy: {wait_replicas: 1}
    nodes: ["${old.addr}", "${next.addr}"]
    health_checks: [{type: info, require_role: primary, every: 100ms, timeout: 500ms}]
`,
  });
  atEnd(t, () => tier.stop());
  await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");

  await succeed(tier, "nodes", "promote", "cache", next.addr);

  const url = `http://${tier.coordinator.httpAddress}`;
  const [{ confirmedWrites }] = await (await fetch(`${url}/api/v1/failovers`)).json();
  const { detail, ...proof } = confirmedWrites;
  assert.deepEqual(proof, { waitReplicas: 1, proof: "complete" });
  const page = await openPage(await startBrowser(t), `${url}/cache`);
  const history = page.getByRole("region", { name: "Failover history" });
  await history.getByText(`proven complete (wait_replicas: 1). ${detail}`, { exact: true }).waitFor();
  assert.deepEqual(page.complaints, []);
});

function client(t: TestContext, port: number): Redis {
  const redis = new Redis(port, "127.0.0.1", { maxRetriesPerRequest: null });
  redis.on("error", () => undefined);
  atEnd(t, () => redis.disconnect());
  return redis;
}
