/** A coordinator starts a module when it is needed, and the module then works for agents that are already connected. */
import assert from "node:assert/strict";
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { createLogger } from "../../common/logging/logger.js";
import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { untilWatched } from "../support/lease-terms.js";
import { startRedis } from "../support/redis-server.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

async function startWithoutModules(t: TestContext, agent = "dns: false, http: false") {
  const started: string[] = [];
  const startedOnAgent: string[] = [];
  const write = (line: string): void => {
    const { event, module, part } = JSON.parse(line);
    if (event === "module.started") (part === "agent" ? startedOnAgent : started).push(module);
  };
  const logger = createLogger({ program: "test", level: "debug", write });
  const tier = await startTestTier({ yaml: "clusters: {web: {type: http}}", withAgent: true, agent, logger });
  atEnd(t, () => tier.stop());
  await tier.eventually(["agents", "list"], ({ out }) => /a1 .*connected/.test(out));
  const apply = async (cluster: string, ...flags: string[]) => {
    const file = join(tier.folder, "next.yaml");
    await writeFile(file, `clusters: {web: {type: http}, ${cluster}}`);
    const result = await tier.duckctl("config", "apply", file, ...flags);
    assert.equal(result.code, 0, result.err);
    return result.out;
  };
  return { tier, started, startedOnAgent, apply };
}

test("dashboards and scrapes of a plain installation get their answers, and start no module", async (t) => {
  const { tier, started, startedOnAgent } = await startWithoutModules(t);
  const get = async (path: string) => fetch(`http://${tier.coordinator.httpAddress}${path}`);

  for (const path of ["failovers", "restarts", "sd/prometheus"]) {
    assert.deepEqual(await (await get(`/api/v1/${path}`)).json(), [], path);
    assert.equal((await get(`/api/v1/${path}?cluster=other`)).status, 404, path);
  }
  assert.equal((await get("/api/v1/status")).status, 200);
  assert.match(await (await get("/metrics")).text(), /^clusterduck_kubernetes_problems\{level="error"\} 0$/m);
  assert.deepEqual([...started, ...startedOnAgent], []);
});

test("an agent that serves service lists starts discovery and nothing else", async (t) => {
  const { started } = await startWithoutModules(t, `dns: false, http: "127.0.0.1:${await freePort()}"`);

  assert.deepEqual(started, ["discovery"]);
});

test("a method of a module that is not running explains what is wrong with the request", async (t) => {
  const { tier } = await startWithoutModules(t);

  const { out, err } = await tier.duckctl("failovers", "check", "web");

  assert.match(out + err, /only Redis clusters fail over/);
});

test("the plan for the first pool names the servers that it would start", async (t) => {
  const { apply } = await startWithoutModules(t);

  const plan = await apply("jobs: {type: tcp, min_active_nodes: 2, pool: {start: serve}}", "--dry-run");

  assert.match(plan, /cluster jobs needs 2 more pool servers/);
});

test("a partial backup is deleted although the last Redis cluster is gone", async (t) => {
  const { tier } = await startWithoutModules(t);
  const folder = join(tier.folder, "coordinator/redis-backups/cache");
  await mkdir(folder, { recursive: true });
  for (const name of ["a.rdb", "b.rdb.partial"]) await writeFile(join(folder, name), "REDIS");

  await tier.restart();

  await until(async () => (await readdir(folder)).join() === "a.rdb", "only the complete backup is left");
});

longTest(
  "the first Redis cluster of a running installation is fenced by its agent, and fails over",
  async (t) => {
    const primary = await startRedis();
    const replica = await startRedis({ config: { replicaof: primary.addr.replace(":", " ") } });
    atEnd(t, () => Promise.all([primary.stop(), replica.stop()]));
    const { tier, started, apply } = await startWithoutModules(t);

    await apply(
      `cache: {type: redis, failover: auto, nodes: ["${primary.addr}", "${replica.addr}"], health_checks: [{type: info, every: 300ms}]}`,
      "--yes",
    );

    assert.doesNotMatch((await tier.duckctl("status")).out, /new leader/);
    await untilWatched(join(tier.folder, "agent"), [replica.addr]);
    await primary.stop();
    await tier.eventually(["nodes", "list"], ({ out }) =>
      new RegExp(`${replica.addr} +healthy .* primary`).test(out),
    );
    assert.deepEqual(started, ["redis"]);
  },
);
