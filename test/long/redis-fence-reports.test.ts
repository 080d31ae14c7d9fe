import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";

import { atEnd } from "../support/at-end.js";
import { problemAppears, problemClears, shownProblems } from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { runProgram } from "../support/program.js";
import { respondWith, startReceiver } from "../support/receiver.js";
import { until } from "../support/until.js";
import type { AgentFenceStatus } from "../../modules/redis/agent/status.js";

const AGENT = fileURLToPath(new URL("../../bin/duck-agent.js", import.meta.url));

test("a fence without a coordinator is shown by the agent, survives its restart, and is reported afterwards", async (t) => {
  const receiver = await startReceiver(t, [respondWith(200)]);
  const port = await freePort();
  const cluster = await startManagedRedis(t, {
    policy: "{down_after: 3s}",
    more: `triggers: [{on: incident, do: [{type: notify, via: url, url: "${receiver.url}"}]}]`,
    agent: `sentinel: "127.0.0.1:${port}"`,
  });
  const { primary, replica } = cluster;
  const offered = async (): Promise<string | undefined> => {
    const client = new Redis(port, "127.0.0.1", { enableReadyCheck: false });
    const reply = await client
      .call("SENTINEL", "get-master-addr-by-name", "cache")
      .finally(() => client.disconnect());
    return (reply as string[] | null)?.join(":");
  };
  const agentStatus = async (...flags: string[]): Promise<string> => {
    const args = [AGENT, "status", "-c", join(cluster.folder, "clusterduck.yaml"), ...flags];
    return new Promise((resolve) => void execFile(process.execPath, args, (_error, out) => resolve(out)));
  };
  const fences = async () => (JSON.parse(await agentStatus("--json")) as AgentFenceStatus).fences ?? [];
  assert.equal(await offered(), primary.addr);

  await cluster.stopCoordinator();
  const stoppedMs = Date.now();
  await replica.kill("SIGKILL");
  await until(async () => !(await primary.isWritable()), "the primary is fenced");
  const fencedMs = Date.now();
  assert.match(await agentStatus(), /is fenced and rejects writes: its lease expired/);
  await cluster.restartAgent();
  assert.equal(await offered(), undefined);
  await delay(2_000);
  const leastMs = Date.now() - fencedMs;
  await cluster.restartCoordinator();

  await until(
    async () => (await fences()).some(({ outcome, isReported }) => outcome === "primary" && isReported),
    "the end is reported",
  );
  await until(async () => (await offered()) === primary.addr, "the primary is offered again");
  const messages = () => receiver.received.filter(({ body }) => body.includes("writes resumed after"));
  await until(() => messages().length > 0, "the receiver is notified");
  const events = await cluster.succeed("events");
  assert.deepEqual(
    [events.match(/fence\.\w+/g)?.sort(), messages().length],
    [["fence.ended", "fence.started"], 1],
    events,
  );
  const uptime = JSON.parse(await cluster.succeed("uptime", "-o", "json")) as {
    clusters: [{ time: { downMs: number } }];
  };
  const { downMs } = uptime.clusters[0].time;
  assert.ok(leastMs <= downMs && downMs <= Date.now() - stoppedMs, `${downMs} ms, at least ${leastMs} ms`);
});

/** Replaces the cluster's agent by one that reaches no coordinator. */
async function startDisconnectedAgent(
  t: TestContext,
  cluster: Awaited<ReturnType<typeof startManagedRedis>>,
) {
  const mistyped = join(cluster.folder, "mistyped.yaml");
  const text = readFileSync(join(cluster.folder, "clusterduck.yaml"), "utf8");
  writeFileSync(mistyped, text.replace(`["${cluster.listen}"]`, `["127.0.0.1:${await freePort()}"]`));
  await cluster.stopAgent();
  const agent = runProgram("duck-agent", ["-c", mistyped]);
  atEnd(t, () => agent.kill());
  await agent.event(({ event }) => event === "agent.started");
  return agent;
}

test("a primary whose agent reaches no coordinator stays writable after its only replica exits", async (t) => {
  const cluster = await startManagedRedis(t);
  await startDisconnectedAgent(t, cluster);

  await cluster.replica.kill("SIGKILL");

  for (const untilMs = Date.now() + 15_000; Date.now() < untilMs; await delay(50))
    assert.ok(await cluster.primary.isWritable());
  assert.doesNotMatch(await cluster.succeed("failovers", "list"), /was fenced/);
  await cluster.stopCoordinator();
  await until(async () => !(await cluster.primary.isWritable()), "the lease expires");
});

test("the status blames the agent for a primary that is fenced again and again without a lease", async (t) => {
  // Without CLIENT LIST, the agent gets no lease through Redis.
  const config = { user: "default on nopass ~* &* +@all -client|list" };
  const cluster = await startManagedRedis(t, { config, policy: "{down_after: 1s}" });
  const agent = await startDisconnectedAgent(t, cluster);
  await cluster.replica.kill("SIGKILL");

  const resumes = async () => (await cluster.succeed("failovers", "list")).match(/was fenced/g)?.length ?? 0;
  await until(async () => (await resumes()) >= 6, "the leader has resumed the primary six times");
  await problemAppears(cluster, /keeps being fenced while its agent does not reach the leader/);
  const { hint } = await problemAppears(cluster, /is fenced and rejects writes/);
  assert.match(hint, /agent runs and reaches the coordinators/);
  assert.doesNotMatch(JSON.stringify(await shownProblems(cluster)), /Sentinel/);
  await agent.kill();
  await cluster.restartAgent();

  await problemClears(cluster, /fenced|writes|role|agent/);
  assert.ok(await cluster.primary.isWritable());
});
