import assert from "node:assert/strict";
import type { TestContext } from "node:test";

import { atEnd } from "../support/at-end.js";
import { eventually } from "../support/coordinator-tier.js";
import { startRedis } from "../support/redis-server.js";
import { startSteadyLoad } from "../support/steady-load.js";
import type { SteadyLoad } from "../support/steady-load.js";
import { until } from "../support/until.js";
import { waitForRequests, startWebServer } from "../support/web-server.js";
import type { Deployment } from "./deployment.js";
import { RedisWriter } from "./redis-writer.js";

/** Each step is followed by this many writes to every cluster. That takes longer than a fencing lease lasts. */
const WRITES_PER_STEP = 40;

type Context = Pick<TestContext, "after">;
type Node = { cluster: string; addr: string; state: string; active: boolean };
type Failover = { id: string; cluster: string; outcome: string };

/** Sends traffic through HAProxy, injects failures, and verifies that nothing else goes wrong. */
export class UpgradeMonitor {
  readonly #context: Context;
  readonly #deployment: Deployment;
  readonly #loads: SteadyLoad[] = [];
  readonly #writers: readonly RedisWriter[];
  /** Ids of the failover records that chose each cluster's first primary. */
  readonly #initialRecords: readonly string[];
  /** The clusters whose primary was killed. */
  readonly #failedOver: string[] = [];

  static async start(context: Context, deployment: Deployment): Promise<UpgradeMonitor> {
    await waitUntilConverged(deployment, []);
    const records = await eventually("every Redis cluster has a chosen primary", async () => {
      const failovers = await queryDuckctl<Failover[]>(deployment, "failovers", "list");
      const isChosen = (name: string) =>
        failovers.some(({ cluster, outcome }) => cluster === name && outcome === "done");
      return deployment.redis.every(({ name }) => isChosen(name)) && failovers.map(({ id }) => id);
    });
    return new UpgradeMonitor(context, deployment, records);
  }

  private constructor(context: Context, deployment: Deployment, initialRecords: readonly string[]) {
    this.#context = context;
    this.#initialRecords = initialRecords;
    this.#deployment = deployment;
    this.#startLoad();
    this.#writers = deployment.redis.map(({ port }) => new RedisWriter(port));
    atEnd(context, () => Promise.all([...this.#loads, ...this.#writers].map((client) => client.stop())));
  }

  async verify(): Promise<void> {
    await waitUntilConverged(this.#deployment, []);
    await Promise.all(this.#writers.map((writer) => waitForWrites(writer, WRITES_PER_STEP)));
    assertNone(
      this.#loads.flatMap(({ fresh, kept }) => [...fresh.failures, ...kept.failures]),
      "failed HTTP requests",
    );
    for (const writer of this.#writers) {
      assertNone(writer.failures, "failed Redis writes");
      assertNone(await writer.lost(), "lost Redis writes");
    }
    const failovers = await queryDuckctl<Failover[]>(this.#deployment, "failovers", "list");
    const added = failovers.filter(({ id }) => !this.#initialRecords.includes(id));
    assert.equal(failovers.length - added.length, this.#initialRecords.length, "failover records were lost");
    const [actual, planned] = [
      added.map(({ cluster, outcome }) => `${cluster} ${outcome}`),
      this.#failedOver.map((cluster) => `${cluster} done`),
    ].map((list) => list.sort().join(", "));
    assert.equal(actual, planned, `the failovers are [${actual}], but [${planned}] were planned`);
  }

  async failNodes(): Promise<void> {
    await this.#failWebServer();
    await this.#failRedisPrimary();
  }

  summary(): string {
    const requests = this.#loads.reduce((sum, { fresh, kept }) => sum + fresh.requests + kept.requests, 0);
    const writes = this.#writers.reduce((sum, { acknowledged }) => sum + acknowledged.length, 0);
    return `${requests} HTTP requests, none failed; ${writes} acknowledged writes, none lost; ${this.#failedOver.length} failovers, all planned`;
  }

  #startLoad(): void {
    this.#loads.push(startSteadyLoad(this.#deployment.web.port, { pauseMs: 100 }));
  }

  /** The server must leave the rotation, and get traffic again after its restart. */
  async #failWebServer(): Promise<void> {
    const { servers } = this.#deployment.web;
    const server = servers.shift();
    assert.ok(server !== undefined);
    // A request that is in flight on a dying server fails whatever clusterduck does, so the server dies between requests.
    await this.#loads.at(-1)?.stop();
    await server.stop();
    this.#startLoad();
    await waitUntilConverged(this.#deployment, [server.addr]);
    const restarted = await startWebServer(server.port);
    servers.push(restarted);
    await waitForRequests(restarted, 10);
  }

  /** Writes to this one cluster may fail until a replica is promoted. The old primary then returns empty, and must resync. */
  async #failRedisPrimary(): Promise<void> {
    const cluster = this.#deployment.redis[this.#failedOver.length];
    const writer = this.#writers[this.#failedOver.length];
    const primary = cluster?.servers[0];
    assert.ok(cluster !== undefined && primary !== undefined && writer !== undefined);
    writer.isOutageExpected = true;
    this.#failedOver.push(cluster.name);
    await primary.kill("SIGKILL");
    await waitForWrites(writer, 10);
    writer.isOutageExpected = false;
    await waitUntilConverged(this.#deployment, [primary.addr]);
    const restarted = await startRedis({ port: primary.port, config: { replicaof: "127.0.0.1 0" } });
    atEnd(this.#context, () => restarted.stop());
  }
}

function assertNone(items: readonly string[], what: string): void {
  assert.ok(items.length === 0, `${what}: ${items.length}, starting with ${items[0]}`);
}

async function waitForWrites(writer: RedisWriter, count: number): Promise<void> {
  const goal = writer.acknowledged.length + count;
  await until(
    () => writer.acknowledged.length >= goal,
    () => `${count} more writes; ${writer.failures.at(-1) ?? ""}`,
  );
}

/** Waits until all programs are connected, exactly the given nodes are down, and HAProxy has the current configuration. */
async function waitUntilConverged(deployment: Deployment, down: readonly string[]): Promise<void> {
  const { web, redis } = deployment;
  const all = async (state: string, kind: string) => {
    const rows = await queryDuckctl<{ state: string }[]>(deployment, kind, "list");
    return rows.length > 0 && rows.every((each) => each.state === state);
  };
  await eventually("all coordinators answer", () => all("answers", "coordinators"));
  await eventually("all agents are connected", () => all("connected", "agents"));
  await eventually(
    `only [${down.join(", ")}] are down, and every Redis cluster has one primary`,
    async () => {
      const nodes = await queryDuckctl<Node[]>(deployment, "nodes", "list");
      const isRight = (addr: string) =>
        nodes.some(
          (node) =>
            node.addr === addr &&
            (down.includes(addr) ? node.state === "down" && !node.active : node.state === "healthy"),
        );
      const addrs = [web, ...redis].flatMap(({ servers }) => servers.map(({ addr }) => addr));
      const hasPrimary = (name: string) =>
        nodes.filter(({ cluster, active }) => cluster === name && active).length === 1;
      return [...addrs, ...down].every(isRight) && redis.every(({ name }) => hasPrimary(name));
    },
  );
  await eventually("HAProxy has the current configuration", async () => {
    const [balancer] = await queryDuckctl<{ proxies: { state: string }[] }[]>(
      deployment,
      "balancers",
      "list",
    );
    return balancer?.proxies[0]?.state === "converged";
  });
}

export async function queryDuckctl<Result>(
  { tier }: Deployment,
  ...args: readonly string[]
): Promise<Result> {
  // `status` exits with an error code while a node is down, so only the output counts.
  return JSON.parse(
    await eventually(args.join(" "), async () => (await tier.duckctl(...args, "-o", "json")).out || null),
  ) as Result;
}
