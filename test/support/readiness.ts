/** Runs the server checks of the failover checklist against real Redis servers. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { FailoverPolicy } from "../../common/config/schema/failover-policy.js";
import { inspectCluster } from "../../coordinator/readiness/inspect.js";
import type { Inspection } from "../../coordinator/readiness/inspect.js";
import type { CheckName, ReadinessItem } from "../../coordinator/readiness/item.js";
import { serverChecks } from "../../coordinator/readiness/server-checks.js";
import { endpointLoader } from "../../redis/endpoint.js";
import { RedisConnection } from "../../redis/resp/connection.js";
import { atEnd } from "./at-end.js";
import { clusterOf } from "./cluster-config.js";
import { startRedis } from "./redis-server.js";
import type { RedisServer, RedisServerOptions } from "./redis-server.js";

export async function start(
  t: TestContext,
  config: RedisServerOptions["config"] = {},
  options: RedisServerOptions = {},
): Promise<RedisServer> {
  const server = await startRedis({ ...options, config });
  atEnd(t, () => server.stop());
  return server;
}

export async function check(
  servers: readonly Pick<RedisServer, "addr">[],
  options: CheckConfig["options"] = {},
  { earlier, policy }: { readonly earlier?: Inspection; readonly policy?: Partial<FailoverPolicy> } = {},
) {
  const checks: CheckConfig[] = [
    { id: "info", type: "info", options, everyMs: 1_000, timeoutMs: 1_000, fall: 3, rise: 2 },
  ];
  const cluster = clusterOf({ name: "cache", type: "redis", checks });
  const addrs = servers.map(({ addr }) => addr);
  const { signal } = new AbortController();
  const inspection = await inspectCluster(addrs, { checks, clock: systemClock, signal, earlier });
  return { inspection, items: serverChecks(cluster, { ...CONFIG_DEFAULTS.failover, ...policy }, inspection) };
}

export function only(items: readonly ReadinessItem[], name: CheckName): ReadinessItem {
  const [item, ...more] = items.filter((each) => each.check === name);
  assert.ok(item !== undefined && more.length === 0, JSON.stringify(items));
  return item;
}

export async function send(
  server: RedisServer | undefined,
  name: string,
  ...args: string[]
): Promise<string> {
  const connection = new RedisConnection(endpointLoader([], server?.addr ?? ""), () => undefined);
  try {
    await connection.open();
    return String(await connection.send(name, args));
  } finally {
    connection.destroy();
  }
}
