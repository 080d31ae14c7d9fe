/**
 * Compares how Sentinel client libraries get through a killed primary and a switchover, with clusterduck and with Redis
 * Sentinel. Each client is set up as its manual recommends and writes keys sequentially; all run concurrently.
 * Run: node --import tsx test/bench/sentinel-clients.ts [--rounds 3] [--down-after 1000]. Both sides get that `down_after`.
 * Needs redis-server, npm, python3, go, mvn and Java 17, and downloads the clients from their registries.
 */
import { execFileSync, spawn } from "node:child_process";
import { cpSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";

import type { RedisServer } from "../support/redis-server.js";
import { until } from "../support/until.js";
import { median, readOptions, textTable } from "./support/figures.js";
import { SENTINEL_PROVIDERS, startReplicated } from "./support/redis-watchers.js";
import type { SentinelProvider } from "./support/redis-watchers.js";

const { rounds, "down-after": downAfterMs } = readOptions(process.argv.slice(2), {
  rounds: 3,
  "down-after": 1_000,
}).numbers;

/** Not deleted afterwards, so that the next run downloads nothing. */
const FOLDER = join(tmpdir(), "duck-sentinel-clients");
const CLIENTS: Readonly<Record<string, readonly string[]>> = {
  ioredis: ["node", "node/ioredis.mjs"],
  "node-redis": ["node", "node/node-redis.mjs"],
  "redis-py": ["python/venv/bin/python", "python/writer.py"],
  "go-redis": ["go/writer"],
  Jedis: ["java", "-cp", "java/lib/*:java", "Writer", "jedis"],
  Lettuce: ["java", "-cp", "java/lib/*:java", "Writer", "lettuce"],
  "Lettuce MasterReplica": ["java", "-cp", "java/lib/*:java", "Writer", "lettuce-replicas"],
};
const EVENTS: Readonly<
  Record<string, (watcher: SentinelProvider, servers: readonly RedisServer[]) => Promise<unknown>>
> = {
  "kill -9": async (_watcher, [primary]) => primary?.kill("SIGKILL"),
  planned: async (watcher) => watcher.promote(),
};
/** Long enough for Sentinel to demote the old primary (about ten seconds), which discards its unreplicated writes. */
const OBSERVE_MS = 20_000;
/** A client has recovered if it made a surviving write within this time before the end of the trial. */
const RECOVERED_WITHIN_MS = 2_000;

type Sample = {
  readonly hasRecovered: boolean;
  /** The longest gap between writes that survived on the final primary. */
  readonly gapMs: number;
  readonly lost: number;
  readonly errors: readonly string[];
};

prepare();
const rows: string[][] = [];
const errorTexts = new Set<string>();
for (const [event, inject] of Object.entries(EVENTS)) {
  const samples = new Map<string, Sample[]>();
  for (let round = 0; round < rounds; round++) {
    for (const [name, watch] of Object.entries(SENTINEL_PROVIDERS)) {
      const servers = await startReplicated();
      const watcher = await watch(servers, { downAfterMs });
      for (const [client, sample] of await runTrial(watcher, servers, inject)) {
        const key = `${client}\t${name}`;
        samples.set(key, [...(samples.get(key) ?? []), sample]);
        for (const text of sample.errors)
          errorTexts.add(`${client}: ${text.replaceAll(/\d{4,}/g, "N").slice(0, 150)}`);
      }
      await watcher.stop();
      await Promise.all(servers.map((server) => server.stop()));
    }
  }
  for (const client of Object.keys(CLIENTS)) {
    for (const name of Object.keys(SENTINEL_PROVIDERS)) {
      const all = samples.get(`${client}\t${name}`) ?? [];
      const figures = (values: readonly number[]): string =>
        `${median(values).toFixed(0)} / ${Math.max(...values).toFixed(0)}`;
      rows.push([
        ...[client, event, name, `${all.filter(({ hasRecovered }) => hasRecovered).length} of ${all.length}`],
        ...[figures(all.map(({ gapMs }) => gapMs)), figures(all.map(({ errors }) => errors.length))],
        figures(all.map(({ lost }) => lost)),
      ]);
    }
  }
}
const header = ["client", "event", "managed by", "recovered", "write outage ms", "errors", "lost writes"];
process.stdout.write(
  `${textTable(header, rows)}\nMedian / worst. Errors seen:\n${[...errorTexts].sort().join("\n")}\n`,
);
process.exit(0);

function prepare(): void {
  cpSync(fileURLToPath(new URL("sentinel-clients", import.meta.url)), FOLDER, { recursive: true });
  const run = (folder: string, [program = "", ...args]: readonly string[]): void =>
    void execFileSync(program, args, { cwd: join(FOLDER, folder), stdio: ["ignore", "ignore", "inherit"] });
  run("node", ["npm", "install", "--no-audit", "--no-fund", "--ignore-scripts"]);
  run("python", ["python3", "-m", "venv", "venv"]);
  run("python", ["venv/bin/python", "-m", "pip", "install", "--quiet", "--requirement", "requirements.txt"]);
  run("go", ["go", "mod", "tidy"]);
  run("go", ["go", "build", "-o", "writer", "."]);
  run("java", ["mvn", "--quiet", "--batch-mode", "dependency:copy-dependencies", "-DoutputDirectory=lib"]);
  run("java", ["javac", "-cp", "lib/*", "Writer.java"]);
}

async function runTrial(
  watcher: SentinelProvider,
  servers: readonly RedisServer[],
  inject: (watcher: SentinelProvider, servers: readonly RedisServer[]) => Promise<unknown>,
): Promise<ReadonlyMap<string, Sample>> {
  const writers = Object.entries(CLIENTS).map(([name, command]) => startWriter(name, command, watcher.ports));
  await until(() => writers.every(({ acknowledged }) => acknowledged.length > 300), "all clients write");
  const eventMs = performance.now();
  const promoted = promotionMs(servers.slice(1), eventMs);
  await inject(watcher, servers);
  process.stderr.write(`new primary after ${(await promoted).toFixed(0)} ms\n`);
  await delay(OBSERVE_MS);
  const endMs = performance.now();
  for (const writer of writers) writer.stop();
  const primary = await primaryOf(servers);
  const samples = new Map<string, Sample>();
  for (const { name, acknowledged, errors } of writers) {
    const existsReplies = await Promise.all(
      acknowledged.map(({ number }) => primary.exists(`${name}:${number}`)),
    );
    const surviving = acknowledged.filter((_each, at) => existsReplies[at] === 1);
    const timesMs = surviving.map(({ atMs }) => atMs).filter((atMs) => atMs > eventMs && atMs < endMs);
    const gapsMs = [...timesMs, endMs].map((atMs, at) => atMs - (timesMs[at - 1] ?? eventMs));
    samples.set(name, {
      hasRecovered: endMs - (timesMs.at(-1) ?? eventMs) < RECOVERED_WITHIN_MS,
      gapMs: Math.max(...gapsMs),
      lost: acknowledged.length - surviving.length,
      errors: errors.filter(({ atMs }) => atMs > eventMs).map(({ text }) => text),
    });
  }
  primary.disconnect();
  return samples;
}

function startWriter(name: string, [program = "", ...args]: readonly string[], ports: readonly number[]) {
  const env = {
    ...process.env,
    SENTINELS: ports.map((port) => `127.0.0.1:${port}`).join(","),
    MASTER: "cache",
    PREFIX: `${name}:`,
  };
  const child = spawn(program.includes("/") ? join(FOLDER, program) : program, args, {
    cwd: FOLDER,
    env,
    stdio: ["ignore", "pipe", "ignore"],
  });
  const acknowledged: { readonly number: number; readonly atMs: number }[] = [];
  const errors: { readonly text: string; readonly atMs: number }[] = [];
  createInterface(child.stdout).on("line", (line) => {
    const atMs = performance.now();
    if (line.startsWith("+")) acknowledged.push({ number: Number(line.slice(1)), atMs });
    else errors.push({ text: line.slice(1), atMs });
  });
  return { name, acknowledged, errors, stop: () => child.kill("SIGKILL") };
}

/** Milliseconds from the event until one of the replicas reports role:master. */
async function promotionMs(replicas: readonly RedisServer[], eventMs: number): Promise<number> {
  const clients = replicas.map(({ port }) => new Redis(port, "127.0.0.1"));
  for (;;) {
    const roles = await Promise.all(clients.map((client) => client.role()));
    if (roles.some(([role]) => role === "master")) break;
    await delay(5);
  }
  for (const client of clients) client.disconnect();
  return performance.now() - eventMs;
}

/** Connects to the first server that reports role:master. */
async function primaryOf(servers: readonly RedisServer[]): Promise<Redis> {
  for (const { port } of servers) {
    const client = new Redis(port, "127.0.0.1", { retryStrategy: () => null, maxRetriesPerRequest: 0 });
    client.on("error", () => undefined);
    const [role] = await client.role().catch(() => [""]);
    if (role === "master") return client;
    client.disconnect();
  }
  throw new Error("None of the servers is a primary");
}
