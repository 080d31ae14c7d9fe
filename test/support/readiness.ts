/** Runs the failover checklist against real Redis servers, and follows its hints. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { FailoverPolicy } from "../../common/config/schema/modules/failover-policy.js";
import { inspectCluster } from "../../modules/redis/readiness/inspect.js";
import type { InspectOptions } from "../../modules/redis/readiness/inspect.js";
import type { CheckName, ReadinessItem } from "../../modules/redis/readiness/item.js";
import { serverChecks } from "../../modules/redis/readiness/server-checks.js";
import { endpointLoader } from "../../common/redis/endpoint.js";
import { RedisConnection } from "../../common/redis/resp/connection.js";
import { atEnd } from "./at-end.js";
import { clusterOf } from "./cluster-config.js";
import type { CliResult } from "./duckctl.js";
import { startRedis } from "./redis-server.js";
import type { RedisServer, RedisServerOptions } from "./redis-server.js";
import { until } from "./until.js";

type Checklist = () => Promise<readonly ReadinessItem[]>;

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
  {
    policy,
    ...more
  }: Pick<InspectOptions, "earlier" | "isReadOnly"> & { readonly policy?: Partial<FailoverPolicy> } = {},
) {
  const checks = [{ ...infoCheck(options), timeoutMs: 1_000 }];
  const cluster = clusterOf({ name: "cache", type: "redis", checks });
  const addrs = servers.map(({ addr }) => addr);
  const { signal } = new AbortController();
  const inspection = await inspectCluster(addrs, { checks, clock: systemClock, signal, ...more });
  return { inspection, items: serverChecks(cluster, { ...CONFIG_DEFAULTS.failover, ...policy }, inspection) };
}

export function infoCheck(options: CheckConfig["options"]): CheckConfig {
  return { id: "info", type: "info", options, everyMs: 1_000, timeoutMs: 5_000, fall: 3, rise: 2 };
}

export function only(items: readonly ReadinessItem[], name: CheckName): ReadinessItem {
  const [item, ...more] = items.filter((each) => each.check === name);
  assert.ok(item !== undefined && more.length === 0, JSON.stringify(items));
  return item;
}

export async function send(
  server: Pick<RedisServer, "addr"> | undefined,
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

export function replicaOf({ port }: Pick<RedisServer, "port">): { readonly replicaof: string } {
  return { replicaof: `127.0.0.1 ${port}` };
}

export async function untilLinked(replica: RedisServer): Promise<void> {
  await until(
    async () => (await send(replica, "INFO")).includes("master_link_status:up"),
    `${replica.addr} is in sync`,
  );
}

/** The items of `duckctl failovers check`. */
export function checklistOf(
  { duckctl }: { readonly duckctl: (...args: readonly string[]) => Promise<CliResult> },
  cluster = "cache",
): Checklist {
  return async () => {
    const { out, err } = await duckctl("failovers", "check", cluster, "-o", "json");
    assert.notEqual(out, "", err);
    return (JSON.parse(out) as { items: ReadinessItem[] }).items;
  };
}

export function findingAppears(checklist: Checklist, pattern: RegExp): Promise<ReadinessItem> {
  let items: readonly ReadinessItem[] = [];
  return until(
    async () => (items = await checklist()).find(({ message }) => pattern.test(message)) ?? null,
    () => `${String(pattern)} appears: ${describeOpen(items)}`,
  );
}

/** Waits for a finding, passes its hint to `follow`, and waits until the finding is gone and no check fails. */
export async function followFinding(
  checklist: Checklist,
  pattern: RegExp,
  follow: (hint: string) => unknown,
): Promise<void> {
  await follow((await findingAppears(checklist, pattern)).hint);
  let items: readonly ReadinessItem[] = [];
  await until(
    async () =>
      (items = await checklist()).every(
        ({ message, result }) => result !== "failed" && !pattern.test(message),
      ),
    () => `${String(pattern)} clears, and no check fails: ${describeOpen(items)}`,
  );
}

/** The groups of a pattern that the hint must match. */
export function partsOf(hint: string, pattern: RegExp): string[] {
  return (pattern.exec(hint) ?? assert.fail(`${String(pattern)} is not in: ${hint}`)).slice(1);
}

/** Sends a command line from a hint to each server. */
export async function sendAll(servers: readonly Pick<RedisServer, "addr">[], line = ""): Promise<void> {
  const [name = "", ...args] = line.split(" ");
  for (const server of servers) await send(server, name, ...args);
}

function describeOpen(items: readonly ReadinessItem[]): string {
  const open = items.filter(({ result }) => result !== "ok");
  return open.map(({ result, message, hint }) => `\n${result}: ${message}\n  try: ${hint}`).join("");
}

/** Waits for the link and for the primary's writes. After a diskless sync, Redis can delay the writes for a second. */
export async function untilReplicates(replica: RedisServer, primary: RedisServer): Promise<void> {
  const linked = new RegExp(`master_port:${primary.port}\\s+master_link_status:up`);
  await until(
    async () => linked.test(await send(replica, "INFO").catch(() => "")),
    `${replica.addr} replicates from ${primary.addr}`,
  );
  const written = await offsetOf(primary);
  await until(async () => (await offsetOf(replica)) >= written, `${replica.addr} has caught up`);
}

async function offsetOf(server: RedisServer): Promise<number> {
  return Number(/^master_repl_offset:(\d+)/m.exec(await send(server, "INFO", "replication"))?.[1]);
}
