/** The wall clock of a coordinator's host jumps forward and back while it runs. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";

import { temporaryFolder } from "../support/at-end.js";
import { eventually, STABLE_LEADER, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { freePort } from "../support/free-port.js";
import { shiftedClock } from "../support/shifted-clock.js";
import type { ShiftedClock } from "../support/shifted-clock.js";
import { startWebServer } from "../support/web-server.js";
import type { WebServer } from "../support/web-server.js";

const DAY_MS = 86_400_000;
const IDS = ["c1", "c2", "c3"];

type Listed = { readonly addr: string; readonly state: string; readonly overlay?: string };

test("clock jumps of a day forward and two days back change neither the leader nor any deadline, and a new leader whose clock is a day ahead keeps the deadlines", async (t) => {
  const { tier, clocks, servers, dead } = await startShiftable(t);
  const leader = await tier.leader();
  const before = await termOf(tier);

  for (const [at, shiftMs] of [DAY_MS, -DAY_MS, 0].entries()) {
    await clockOf(clocks, leader.id).set(leader.program(), shiftMs);
    await runCommand(tier, "nodes", "add", "quiet", `10.0.0.${at + 2}:80`);

    await assertExpiresOnTime(tier, `quiet/10.0.0.${at + 2}:80`);
    const server = servers[at];
    if (server !== undefined) await stopAndAwaitDown(tier, server);
    await assertDeadlinesKept(tier, dead);
  }

  assert.equal((await tier.leader()).id, leader.id);
  assert.equal(await termOf(tier), before);

  const next = IDS.find((id) => id !== leader.id) ?? "";
  await clockOf(clocks, next).set(tier.of(next).program(), DAY_MS);

  await eventually("leadership moves", async () => {
    const { code } = await tier.duckctl("coordinators", "transfer-leader", next);
    return code === 0;
  });
  await runCommand(tier, "nodes", "add", "quiet", "10.0.0.9:80");

  await assertExpiresOnTime(tier, "quiet/10.0.0.9:80");
  await assertDeadlinesKept(tier, dead);
});

/**
 * Starts coordinators with adjustable clocks, a node in maintenance for an hour, and a down node that is purged after
 * an hour.
 */
async function startShiftable(t: Parameters<typeof startCoordinatorTier>[0]) {
  const servers = await Promise.all([startWebServer(), startWebServer()]);
  t.after(() => Promise.all(servers.map((server) => server.stop())));
  const folder = await temporaryFolder(t);
  const clocks = new Map(IDS.map((id) => [id, shiftedClock(join(folder, id))]));
  const dead = `127.0.0.1:${await freePort()}`;
  const tier = await startCoordinatorTier(t, {
    yaml: `clusters:
  web:
    type: http
    nodes: ${JSON.stringify(servers.map(({ addr }) => addr))}
    health_checks: [{type: http, every: 500ms}]
    policy: {removal_budget: 100%}
  gone:
    type: tcp
    nodes: ["${dead}"]
    health_checks: [{type: tcp, every: 500ms}]
    purge_unavailable: 1h
    policy: {removal_budget: 100%}
  quiet: {type: tcp, nodes: ["10.0.0.1:80"]}`,
    raft: () => STABLE_LEADER,
    env: (id) => ({ ...process.env, ...clockOf(clocks, id).env }),
  });
  await tier.settled();
  await eventually("all are known", async () => {
    const web = await nodesOf(tier, "web");
    const [gone] = await nodesOf(tier, "gone");
    return web.length > 0 && web.every(({ state }) => state === "healthy") && gone?.state === "down";
  });
  await runCommand(tier, "nodes", "maintenance", "quiet/10.0.0.1:80", "--for", "1h", "--yes");
  return { tier, clocks, servers, dead };
}

/** Asserts that a three-second maintenance override lasts about that long. */
async function assertExpiresOnTime(tier: CoordinatorTier, node: string): Promise<void> {
  const begunMs = performance.now();
  await runCommand(tier, "nodes", "maintenance", node, "--for", "3s", "--yes");
  const addr = node.split("/")[1];
  const overlay = async (): Promise<string> =>
    (await nodesOf(tier, "quiet")).find((each) => each.addr === addr)?.overlay ?? "";
  const first = await overlay();
  // On a busy machine the override may expire before the first response.
  if (performance.now() - begunMs < 3_000) assert.equal(first, "maintenance");

  await eventually(`the end of the maintenance of ${node}`, async () => (await overlay()) === "");

  const lastedMs = performance.now() - begunMs;
  assert.ok(lastedMs > 2_000, `it ended after ${lastedMs} ms`);
}

async function stopAndAwaitDown(tier: CoordinatorTier, server: WebServer): Promise<void> {
  await server.stop();
  await eventually(`${server.addr} down`, async () =>
    (await nodesOf(tier, "web")).some(({ addr, state }) => addr === server.addr && state === "down"),
  );
}

async function assertDeadlinesKept(tier: CoordinatorTier, dead: string): Promise<void> {
  const quiet = await nodesOf(tier, "quiet");
  assert.equal(quiet.find(({ addr }) => addr === "10.0.0.1:80")?.overlay, "maintenance");
  assert.deepEqual(
    (await nodesOf(tier, "gone")).map(({ addr }) => addr),
    [dead],
  );
}

async function runCommand(tier: CoordinatorTier, ...args: readonly string[]): Promise<void> {
  const { code, err } = await tier.duckctl(...args);
  assert.equal(code, 0, err);
}

async function nodesOf(tier: CoordinatorTier, cluster: string): Promise<readonly Listed[]> {
  const { out } = await tier.duckctl("nodes", "list", cluster, "-o", "json");
  return JSON.parse(out || "[]") as Listed[];
}

async function termOf(tier: CoordinatorTier): Promise<string> {
  const { out } = await tier.duckctl("status", "-o", "json");
  return String((JSON.parse(out) as { readonly term: unknown }).term);
}

function clockOf(clocks: ReadonlyMap<string, ShiftedClock>, id: string): ShiftedClock {
  const found = clocks.get(id);
  if (found === undefined) throw new Error(`no coordinator ${id}`);
  return found;
}
