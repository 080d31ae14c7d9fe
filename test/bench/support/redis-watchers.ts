/** Runs clusterduck or Redis Sentinel over three Redis servers on loopback, for test/bench/sentinel-clients.ts. */
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { startCoordinatorTier } from "../../support/coordinator-tier.js";
import { freePorts } from "../../support/free-port.js";
import { startRedis } from "../../support/redis-server.js";
import type { RedisServer } from "../../support/redis-server.js";
import { until } from "../../support/until.js";

/** A system that monitors the servers and performs failovers. `promote` starts a switchover. */
export type SentinelProvider = {
  /** The Sentinel protocol ports. */
  readonly ports: readonly number[];
  readonly promote: () => Promise<void>;
  readonly stop: () => Promise<void>;
};
type Watch = (
  servers: readonly RedisServer[],
  options: { readonly downAfterMs: number },
) => Promise<SentinelProvider>;

export const SENTINEL_PROVIDERS: Readonly<Record<string, Watch>> = {
  clusterduck: watchWithClusterduck,
  "Redis Sentinel": watchWithSentinels,
};

/** One primary and two replicas. */
export async function startReplicated(): Promise<readonly RedisServer[]> {
  const primary = await startRedis();
  const config = { replicaof: `127.0.0.1 ${primary.port}`, "repl-diskless-sync-delay": "0" };
  return [primary, await startRedis({ config }), await startRedis({ config })];
}

async function watchWithClusterduck(
  servers: readonly RedisServer[],
  { downAfterMs }: { readonly downAfterMs: number },
): Promise<SentinelProvider> {
  const cleanups: (() => unknown)[] = [];
  const ports = await freePorts(3);
  const tier = await startCoordinatorTier(
    { after: (cleanup) => void cleanups.push(cleanup as () => unknown) },
    {
      yaml: `clusters: {cache: {type: redis, failover: auto, failover_policy: {down_after: ${downAfterMs}ms}, nodes: ${JSON.stringify(servers.map(({ addr }) => addr))}, health_checks: [{type: info, every: 1s}]}}`,
      coordinator: (id) => `, sentinel: ${ports[Number(id.slice(1)) - 1]}`,
    },
  );
  await until(
    async () => ((await tier.duckctl("nodes", "list")).out.match(/ replica /g) ?? []).length === 2,
    "roles",
  );
  return {
    ports,
    promote: async () => void (await tier.duckctl("nodes", "promote", "cache", servers[1]?.addr ?? "")),
    stop: async () => {
      for (const cleanup of cleanups.reverse()) await cleanup();
    },
  };
}

async function watchWithSentinels(
  servers: readonly RedisServer[],
  { downAfterMs }: { readonly downAfterMs: number },
): Promise<SentinelProvider> {
  const folder = mkdtempSync(join(tmpdir(), "duck-sentinels-"));
  const ports = await freePorts(3);
  const children = ports.map((port) => {
    const file = join(folder, `${port}.conf`);
    const watched = [
      `sentinel monitor cache 127.0.0.1 ${servers[0]?.port} 2`,
      `sentinel down-after-milliseconds cache ${downAfterMs}`,
      "sentinel failover-timeout cache 10000",
    ];
    writeFileSync(file, [`port ${port}`, "bind 127.0.0.1", `dir ${folder}`, ...watched, ""].join("\n"));
    return spawn("redis-server", [file, "--sentinel"], { stdio: "ignore" });
  });
  const sentinel = new Redis(ports[0] ?? 0, "127.0.0.1", { enableReadyCheck: false });
  sentinel.on("error", () => undefined);
  await until(async () => {
    const info = await sentinel.info("sentinel").catch(() => "");
    return /slaves=2,sentinels=3/.test(info);
  }, "the sentinels know each other");
  return {
    ports,
    promote: async () => void (await sentinel.call("SENTINEL", "FAILOVER", "cache")),
    stop: async () => {
      sentinel.disconnect();
      for (const child of children) child.kill("SIGKILL");
      await delay(100);
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
