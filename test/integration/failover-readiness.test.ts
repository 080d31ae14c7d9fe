/** `failovers check`, its warnings in status, and the removal of a primary, with real Redis servers and agents. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { atEnd } from "../support/at-end.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startRedis } from "../support/redis-server.js";
import { startTestAgent } from "../support/test-agent.js";
import { startTestTier } from "../support/test-tier.js";

type Report = {
  readonly isReady: boolean;
  readonly primary: string;
  readonly wouldPromote: string;
  readonly items: readonly { readonly check: string; readonly result: string }[];
};

test("status is clean while failover would work, and warns of revoked rights and a lost agent", async (t) => {
  const { tier, primary, replica } = await startCluster(t, "auto");
  const problems = async () =>
    (JSON.parse(await succeed(tier, "status", "-o", "json")) as { problems: unknown[] }).problems;

  const report = JSON.parse(await succeed(tier, "failovers", "check", "cache", "-o", "json")) as Report;
  assert.deepEqual([report.isReady, report.primary, report.wouldPromote], [true, primary.addr, replica.addr]);
  await tier.eventually(
    ["failovers", "check", "cache"],
    ({ out }) => /^ok +fencing/m.test(out) && /^ok +busy-detection/m.test(out),
  );
  assert.deepEqual(await problems(), []);

  await replica.client.call("ACL", "SETUSER", "default", "-replicaof", "-slaveof");
  const denied = await tier.duckctl("failovers", "check", "cache");
  assert.equal(denied.code, 5);
  assert.match(denied.out, /^failed +commands .*\n +try: Run `ACL SETUSER default \+replicaof`\. To keep/m);
  assert.match(JSON.stringify(await problems()), new RegExp(`forbids REPLICAOF on ${replica.addr}`));

  await primary.stopAgent();
  const { out } = await tier.eventually(["status"], (status) =>
    status.out.includes("No fencing for the primary"),
  );
  assert.match(out, new RegExp(`No fencing for the primary ${primary.addr}: agent first is disconnected`));
  assert.match(out, /there\s+is\s+no\s+automatic\s+failover/);
});

longTest(
  "removing the primary's agent needs confirmation, switches over without losing a write, and is refused without a replica",
  async (t) => {
    const { tier, primary, replica } = await startCluster(t, "auto");
    const env = { DUCK_SERVER: tier.coordinator.grpcAddress };
    const answering = (answer: string) =>
      runDuckctl(["agents", "remove", "first"], { env, prompt: async () => answer });
    const untilLost = (id: string) =>
      tier.eventually(["agents", "list"], ({ out }) => new RegExp(`^${id} +disconnected`, "m").test(out));

    const connected = await answering("y");
    assert.match(connected.err, /it is still connected/);
    // The primary would hand over by itself to a replica that has an agent.
    await replica.stopAgent();
    await primary.stopAgent();
    await untilLost("first");
    const declined = await answering("n");
    assert.equal(declined.code, 1);
    assert.match(
      declined.err,
      new RegExp(`primary of cache. The cluster switches over to ${replica.addr} before`),
    );
    assert.equal(await primary.client.set("before", "1"), "OK");

    const removed = await answering("y");
    assert.equal(removed.code, 0, removed.err);
    assert.match(removed.out, /^agent first removed \(index \d+\)\n$/);
    assert.equal(await replica.client.get("before"), "1");
    assert.equal(await replica.client.set("after", "1"), "OK");
    await assert.rejects(primary.client.set("after", "2"), /READONLY/);
    await tier.eventually(["status"], ({ out }) => out.includes(`${replica.addr} is the only node`));

    await untilLost("second");
    const refused = await tier.duckctl("agents", "remove", "second", "--yes");
    assert.equal(refused.code, 6);
    assert.match(refused.err, /cannot be replaced: no enabled replica would remain.*--force/s);
    await succeed(tier, "agents", "remove", "second", "--force");
    assert.equal(await replica.client.get("after"), "1");
  },
);

longTest(
  "removing the primary node through the REST API switches over first, if a replica is eligible",
  async (t) => {
    const { tier, primary, replica } = await startCluster(t, "manual");
    // Agents fence only with failover: auto, and the checklist evaluates that mode.
    assert.match(await succeed(tier, "failovers", "check", "cache"), /^ok +fencing/m);
    await succeed(tier, "nodes", "disable", "cache", replica.addr);
    const token = (await succeed(tier, "access", "create", "test", "--role", "operator")).trim();
    const remove = () =>
      fetch(`http://${tier.coordinator.httpAddress}/api/v1/nodes/cache/${primary.addr}/remove`, {
        method: "POST",
        headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
        body: "{}",
      });

    const refused = await remove();
    assert.equal(refused.status, 409);
    assert.match(await refused.text(), /no enabled replica would remain/);

    await succeed(tier, "nodes", "enable", "cache", replica.addr);
    const { switchovers } = (await (await remove()).json()) as { switchovers: unknown };
    assert.deepEqual(switchovers, [{ cluster: "cache", from: primary.addr, to: replica.addr, problem: "" }]);
    assert.equal(await replica.client.set("key", "1"), "OK");
  },
);

/** Resolves when the replica is eligible. Each node is declared by an agent of its own. */
async function startCluster(t: TestContext, failover: "auto" | "manual") {
  const tier = await startTestTier({
    yaml: `clusters: {cache: {type: redis, failover: ${failover}, health_checks: [{type: info, require_role: primary, every: 200ms, timeout: 5s}]}}`,
  });
  atEnd(t, () => tier.stop());
  const startNode = async (agent: string, config: Readonly<Record<string, string>>) => {
    const server = await startRedis({ config });
    atEnd(t, () => server.stop());
    const client = new Redis({ host: "127.0.0.1", port: server.port }).on("error", () => undefined);
    atEnd(t, () => client.disconnect());
    const stopAgent = startTestAgent(
      t,
      tier,
      `agent: {id: ${agent}, nodes: [{cluster: cache, addr: "${server.addr}"}]}`,
    );
    return { ...server, client, stopAgent };
  };
  const primary = await startNode("first", {});
  const replica = await startNode("second", { replicaof: `127.0.0.1 ${primary.port}` });
  await tier.eventually(["failovers", "check", "cache"], ({ out }) =>
    out.includes(`Would promote: ${replica.addr}`),
  );
  await tier.eventually(["nodes", "list"], ({ out }) => out.match(/ healthy /g)?.length === 2);
  return { tier, primary, replica };
}
