/** The Redis servers of the soak test: one primary and two replicas, which fail over again and again. */
import type { TestContext } from "node:test";

import { atEnd } from "../../support/at-end.js";
import type { CoordinatorTier } from "../../support/coordinator-tier.js";
import { succeed } from "../../support/duckctl.js";
import { READY_FOR_FAILOVER } from "../../support/lease-terms.js";
import { startRedis } from "../../support/redis-server.js";
import type { RedisServer } from "../../support/redis-server.js";
import { until } from "../../support/until.js";
import { REDIS_CLUSTER } from "./fleet-tier.js";
import { ask } from "./redis-pairs.js";

export type RedisChurn = {
  readonly addresses: readonly string[];
  /** Kills the primary or switches over, in turns. Resolves when the former primary is a replica. */
  readonly failOver: (coordinators: CoordinatorTier) => Promise<void>;
};

export async function startRedisChurn(context: Pick<TestContext, "after">): Promise<RedisChurn> {
  const first = await startRedis();
  const servers = [first];
  atEnd(context, () => Promise.all(servers.map((server) => server.stop())));
  const config = { replicaof: `127.0.0.1 ${first.port}` };
  while (servers.length < 3) servers.push(await startRedis({ config }));
  let count = 0;

  const primaryWith = (replicas: number): Promise<RedisServer> =>
    until(async () => {
      for (const server of servers) {
        const info = String(await ask(server.port, "INFO", "replication"));
        if (info.includes("role:master") && info.split("state=online").length > replicas) return server;
      }
      return null;
    }, `a Redis primary with ${replicas} replicas`);

  return {
    addresses: servers.map(({ addr }) => addr),
    failOver: async (coordinators) => {
      const primary = await primaryWith(2);
      const at = servers.indexOf(primary);
      await until(
        async () =>
          READY_FOR_FAILOVER.test((await coordinators.duckctl("failovers", "check", REDIS_CLUSTER)).out),
        "a replica can be promoted",
      );
      if (count++ % 2 === 0) {
        await primary.stop();
        try {
          await primaryWith(1);
        } finally {
          servers[at] = await startRedis({ port: primary.port });
        }
      } else await succeed(coordinators, "nodes", "promote", REDIS_CLUSTER, servers.at(at - 1)?.addr ?? "");
      if ((await primaryWith(2)).port === primary.port) throw new Error("The Redis primary has not changed");
    },
  };
}
