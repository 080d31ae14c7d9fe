/** The cluster that the pages on upgrading and restoring Redis assume, and a client that writes to it meanwhile. */
import { readFileSync } from "node:fs";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { errorReplyOf, sendOnce } from "../../../cli/sentinels/resp-client.js";
import { atEnd } from "../at-end.js";
import { until } from "../until.js";
import { blocksOf } from "./markdown.js";
import type { FencedBlock } from "./markdown.js";

export const SERVER_PORTS = [6401, 6402, 6403] as const;

export type ExampleSettings = {
  readonly persistence: "aof" | "rdb" | "none";
  readonly waitReplicas: number;
};

/** A write that a server has acknowledged. */
export type Write = {
  readonly id: string;
  /** The value of the key `dataset` on that server at that moment. */
  readonly dataset: unknown;
  readonly isConfirmed: boolean;
};

export function blocksOfPage(page: string): readonly FencedBlock[] {
  return blocksOf(readFileSync(new URL(`../../../${page}`, import.meta.url), "utf8"));
}

/** Commands that a test runs between those of a page. */
export function commands(...lines: readonly string[]): FencedBlock {
  return { language: "console", words: [], lines: lines.map((line) => `$ ${line}`), lineNumber: 0 };
}

/** Starts three fenced servers, and a coordinator with an agent. The server on port 6401 becomes the primary. */
export function exampleCluster({ persistence, waitReplicas }: ExampleSettings): readonly FencedBlock[] {
  const settings = [
    "bind 127.0.0.1",
    "repl-diskless-sync-delay 0",
    ...(persistence === "aof" ? ["appendonly yes"] : []),
    ...(persistence === "rdb" ? [] : ['save ""']),
  ];
  const configuration = `# ~/cache/clusterduck.yaml
clusters:
  cache:
    type: redis
    failover: auto
    failover_policy: { wait_replicas: ${waitReplicas} }
    nodes: [${SERVER_PORTS.map((port) => `127.0.0.1:${port}`).join(", ")}]
    health_checks: [{ type: info, require_role: primary, every: 250ms, timeout: 5s }]
coordinator: { data_dir: coordinator }
agent: { state_dir: agent }`;
  return [
    { language: "yaml", words: [], lines: configuration.split("\n"), lineNumber: 0 },
    commands(
      ...SERVER_PORTS.flatMap((port) => [
        `mkdir ~/cache/${port}`,
        `printf '%s\\n' 'port ${port}' "dir $HOME/cache/${port}" "logfile $HOME/cache/${port}.log" '${settings.join("' '")}' > ~/cache/${port}.conf`,
        `redis-server ~/cache/${port}.conf --replicaof 127.0.0.1 0 &`,
      ]),
    ),
    {
      language: "console",
      words: ["first-terminal"],
      lines: ["$ npx duck-coordinator --dev -c ~/cache/clusterduck.yaml", "...", "…coordinator.started…"],
      lineNumber: 0,
    },
    commands("npx duckctl wait nodes cache --for healthy --timeout 50s"),
  ];
}

/** Adds members to the set `written` on every server that accepts them, whatever clusterduck says about its role. */
export class Writer {
  readonly acknowledged: Write[] = [];
  readonly #clients: readonly Redis[];
  readonly #loops: readonly Promise<void>[];
  #isRunning = true;

  constructor(t: TestContext, ports: readonly number[]) {
    this.#clients = ports.map((port) =>
      new Redis(port, "127.0.0.1", {
        enableOfflineQueue: false,
        enableReadyCheck: false,
        maxRetriesPerRequest: 0,
        retryStrategy: () => 20,
      }).on("error", () => undefined),
    );
    this.#loops = this.#clients.map((client) => this.#write(client));
    atEnd(t, () => this.stop());
  }

  /** Waits until a replica has confirmed some more writes. */
  async progress(): Promise<void> {
    const from = this.acknowledged.length;
    await until(
      () => this.acknowledged.slice(from).filter(({ isConfirmed }) => isConfirmed).length >= 10,
      "writes are confirmed",
    );
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
    for (const client of this.#clients) client.disconnect();
  }

  async #write(client: Redis): Promise<void> {
    let count = 0;
    while (this.#isRunning) {
      const id = `${client.options.port}-${count++}`;
      const replies = await client
        .multi()
        .sadd("written", id)
        .get("dataset")
        .exec()
        .catch(() => null);
      const isAcknowledged = replies?.every(([error]) => error === null) === true;
      if (isAcknowledged) {
        const isConfirmed = (await client.wait(1, 50).catch(() => 0)) > 0;
        this.acknowledged.push({ id, dataset: replies[1]?.[1], isConfirmed });
      }
      await delay(isAcknowledged ? 5 : 20);
    }
  }
}

/** Reconnects once: the `Writer` also writes to former primaries, which therefore disconnect their clients. */
export function send(port: number, command: string, ...args: readonly string[]): Promise<unknown> {
  const attempt = () =>
    sendOnce("Redis", { address: `127.0.0.1:${port}`, tls: false, login: {} }, command, ...args);
  return attempt().catch((thrown: unknown) => {
    if (errorReplyOf(thrown) !== "") throw thrown;
    return attempt();
  });
}

/** Waits until every server has all of these writes. */
export async function expectWrites(ports: readonly number[], writes: readonly Write[]): Promise<void> {
  for (const port of ports) {
    let missing = writes;
    await until(
      async () => {
        const stored = new Set((await send(port, "SMEMBERS", "written")) as readonly string[]);
        missing = writes.filter(({ id }) => !stored.has(id));
        return missing.length === 0;
      },
      () => `port ${port} lacks ${missing.length} of ${writes.length} writes, such as ${missing[0]?.id}`,
    );
  }
}
