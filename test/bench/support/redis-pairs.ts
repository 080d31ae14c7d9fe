/** Many pairs of a Redis primary and its replica on loopback, and the clients that write to them. */
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";

import { freePortRange } from "../../support/free-port.js";
import { until } from "../../support/until.js";
import { startProgram } from "./program.js";
import type { BenchProcess } from "./program.js";

export type Server = { readonly port: number; process: BenchProcess };
export type Pair = { readonly name: string; primary: Server; replica: Server };

export const READY_LIMIT_MS = 180_000;

/** Sends one command on a new connection. Resolves to null if that fails. */
export async function ask(port: number, name: string, ...args: readonly string[]): Promise<unknown> {
  const options = { retryStrategy: () => null, enableReadyCheck: false, protocol: 2 } as const;
  const client = new Redis(port, "127.0.0.1", options).on("error", () => undefined);
  return client
    .call(name, ...args)
    .catch(() => null)
    .finally(() => client.disconnect());
}

/** `hz 2` keeps hundreds of idle servers from taking half a core themselves. */
async function startServer(folder: string, port: number, primaryPort?: number): Promise<BenchProcess> {
  const dir = join(folder, String(port));
  const source = primaryPort === undefined ? "" : `replicaof 127.0.0.1 ${primaryPort}`;
  await mkdir(dir, { recursive: true });
  await writeFile(
    join(dir, "redis.conf"),
    `port ${port}\nbind 127.0.0.1\ndir ${dir}\nsave ""\nhz 2\nrepl-diskless-sync-delay 0\ndbfilename ${Date.now()}.rdb\n${source}\n`,
  );
  return startProgram({
    command: "redis-server",
    args: [join(dir, "redis.conf")],
    readyWhen: /Ready to accept/,
  });
}

export async function startPairs(folder: string, count: number, pairs: Pair[]): Promise<void> {
  for (let at = 0; at < count; at++) {
    const port = await freePortRange(2);
    const primary = { port, process: await startServer(folder, port) };
    pairs.push({
      name: `r${at + 1}`,
      primary,
      replica: { port: port + 1, process: await startServer(folder, port + 1, port) },
    });
  }
  await untilLinked(pairs);
}

/** After a failover: starts each crashed primary again, as an empty replica of its successor. */
export async function restoreReplicas(folder: string, pairs: readonly Pair[]): Promise<void> {
  for (const pair of pairs) {
    [pair.primary, pair.replica] = [pair.replica, pair.primary];
    pair.replica.process = await startServer(folder, pair.replica.port, pair.primary.port);
  }
  await untilLinked(pairs);
}

async function untilLinked(pairs: readonly Pair[]): Promise<void> {
  for (const { replica } of pairs)
    await until(
      async () => String(await ask(replica.port, "INFO", "replication")).includes("master_link_status:up"),
      `the replica on port ${replica.port} is linked`,
      READY_LIMIT_MS,
    );
}

export function processesOf(pairs: readonly Pair[]): readonly BenchProcess[] {
  return pairs.flatMap(({ primary, replica }) => [primary.process, replica.process]);
}

export type Writer = {
  /** When the last write was acknowledged. */
  writtenMs: number;
  longestGapMs: number;
  /** Failed writes and closed connections. */
  refusals: number;
  readonly stop: () => void;
};

/** An ioredis client in Sentinel mode, which writes again `everyMs` after each reply. */
export function startWriter(name: string, sentinelPorts: readonly number[], everyMs: number): Writer {
  const sentinels = sentinelPorts.map((port) => ({ host: "127.0.0.1", port }));
  const client = new Redis({ name, sentinels, retryStrategy: () => 300, maxRetriesPerRequest: null });
  const stopped = new AbortController();
  const stop = (): void => {
    stopped.abort();
    client.disconnect();
  };
  const writer: Writer = { writtenMs: 0, longestGapMs: 0, refusals: 0, stop };
  client.on("error", () => undefined).on("close", () => writer.refusals++);
  const write = async (): Promise<void> => {
    for (await sleep(Math.random() * everyMs); !stopped.signal.aborted; await sleep(everyMs)) {
      if ((await client.incr("writes").catch(() => null)) === null) writer.refusals++;
      else {
        writer.longestGapMs = Math.max(writer.longestGapMs, performance.now() - writer.writtenMs);
        writer.writtenMs = performance.now();
      }
    }
  };
  void write();
  return writer;
}
