/** Hosts (network namespaces) with one Redis each. The first has the primary, and the others replicate from it. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { atEnd } from "./at-end.js";
import { DATA_PARENT } from "./data-parent.js";
import { needProgram } from "./needs.js";
import { NO_NETWORK_FAULTS, createNetwork } from "./netns.js";
import type { Network } from "./netns.js";
import { ServiceHost } from "./service-host.js";
import { until } from "./until.js";

export const REDIS_PORT = 6379;
export const SENTINEL_PORT = 26_379;

export type CleanupContext = Pick<TestContext, "after">;
export type Service = "redis" | "agent" | "coordinator" | "sentinel";

export type RedisHosts = {
  readonly cutLink: (one: RedisHost, other: RedisHost) => Promise<void>;
  readonly hosts: readonly [RedisHost, RedisHost, RedisHost];
  readonly folder: string;
  readonly network: Network;
  /** Drops the packets between this host and the others. The test process still reaches all of them. */
  readonly partition: (host: RedisHost) => Promise<void>;
  /** Like `partition`, but the host's firewall resets the connections. */
  readonly resetConnections: (host: RedisHost) => Promise<void>;
  readonly heal: () => Promise<void>;
};

export async function startRedisHosts(context: CleanupContext): Promise<RedisHosts> {
  needProgram("redis-server");
  const folder = mkdtempSync(join(DATA_PARENT, "duck-hosts-"));
  atEnd(context, () => rmSync(folder, { recursive: true, force: true, maxRetries: 20 }));
  const names = ["h1", "h2", "h3"];
  const network = await createNetwork(names);
  atEnd(context, () => network.close());
  const hostOf = (name: string): RedisHost => new RedisHost(context, network, name, join(folder, name));
  const hosts = [hostOf("h1"), hostOf("h2"), hostOf("h3")] as const;
  const [primary, ...replicas] = hosts;
  await primary.startRedis();
  for (const replica of replicas) await replica.startRedis("--replicaof", primary.ip, String(REDIS_PORT));
  return {
    hosts,
    folder,
    network,
    partition: ({ name }) => {
      const others = names.filter((other) => other !== name);
      const cuts = others.flatMap((other) => [[other, name] as const, [name, other] as const]);
      return network.become({ ...NO_NETWORK_FAULTS, cuts });
    },
    cutLink: (one, other) =>
      network.become({
        ...NO_NETWORK_FAULTS,
        cuts: [
          [one.name, other.name],
          [other.name, one.name],
        ],
      }),
    resetConnections: ({ name }) => network.become({ ...NO_NETWORK_FAULTS, resetting: [name] }),
    heal: () => network.become(NO_NETWORK_FAULTS),
  };
}

export class RedisHost extends ServiceHost<Service> {
  /** The address of the host's Redis. */
  readonly addr: string = `${this.ip}:${REDIS_PORT}`;

  /** Starts Redis with its last snapshot, as a primary unless `options` say otherwise. */
  async startRedis(...options: readonly string[]): Promise<void> {
    this.installCommand("redis", [
      ...["redis-server", "--port", String(REDIS_PORT), "--protected-mode", "no", "--dir", this.folder],
      ...["--unixsocket", "redis.sock", "--save", "", "--repl-diskless-sync-delay", "0", ...options],
    ]);
    await until(async () => (await this.info("loading")) === "0", `Redis responds on ${this.name}`);
  }

  deleteSnapshot(): void {
    rmSync(join(this.folder, "dump.rdb"), { force: true });
  }

  /** A client on this host. It does not reconnect, and network faults do not affect it. */
  connect(): Redis {
    const path = join(this.folder, "redis.sock");
    const client = new Redis({ path, retryStrategy: () => null, enableReadyCheck: false });
    atEnd(this.context, () => client.disconnect());
    return client.on("error", () => undefined);
  }

  /** Resolves with the reply, or with the error. Each call has its own connection, because fencing closes them. */
  call(name: string, ...args: readonly string[]): Promise<unknown> {
    const client = this.connect();
    return client
      .call(name, ...args)
      .catch((thrown: unknown) => thrown)
      .finally(() => client.disconnect());
  }

  /** One field of INFO. Empty if the server lacks it or is not running. */
  async info(field: string): Promise<string> {
    const lines = String(await this.call("INFO", "all")).split("\r\n");
    return lines.find((line) => line.startsWith(`${field}:`))?.slice(field.length + 1) ?? "";
  }

  async isWritable(): Promise<boolean> {
    return (await this.call("DEL", "absent")) === 0;
  }

  async replicatesFrom({ ip }: RedisHost): Promise<boolean> {
    return String(await this.call("ROLE")).startsWith(`slave,${ip},${REDIS_PORT},connected,`);
  }
}
