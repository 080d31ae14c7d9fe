/** Hosts (network namespaces) with one Redis each. The first has the primary, and the others replicate from it. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { atEnd } from "./at-end.js";
import { DATA_PARENT } from "./data-parent.js";
import { needProgram } from "./needs.js";
import { NO_NETWORK_FAULTS, createNetwork } from "./netns.js";
import type { Network } from "./netns.js";
import type { RunningProgram } from "./program.js";
import { until } from "./until.js";

export const REDIS_PORT = 6379;
export const SENTINEL_PORT = 26_379;

export type CleanupContext = Pick<TestContext, "after">;
export type Service = "redis" | "agent" | "coordinator" | "sentinel";
type ServiceProcess = Pick<RunningProgram, "signal" | "ended">;

export type RedisHosts = {
  readonly cutLink: (one: RedisHost, other: RedisHost) => Promise<void>;
  readonly hosts: readonly [RedisHost, RedisHost, RedisHost];
  readonly folder: string;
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

/** Methods that take services ignore those that the host does not have. */
export class RedisHost {
  readonly name: string;
  readonly ip: string;
  /** The address of the host's Redis. */
  readonly addr: string;
  readonly folder: string;
  /** The command prefix that runs a program on this host. */
  readonly prefix: readonly string[];
  readonly #context: CleanupContext;
  readonly #network: Network;
  readonly #services = new Map<Service, { launch: () => ServiceProcess; running: ServiceProcess }>();

  constructor(context: CleanupContext, network: Network, name: string, folder: string) {
    this.name = name;
    this.ip = network.addressOf(name);
    this.addr = `${this.ip}:${REDIS_PORT}`;
    this.folder = folder;
    this.prefix = network.on(name);
    this.#context = context;
    this.#network = network;
    mkdirSync(folder);
    atEnd(context, () => this.stop("SIGKILL", ...this.#services.keys()));
  }

  /** Starts a service, and keeps `launch` for `start`. */
  install(service: Service, launch: () => ServiceProcess): void {
    this.#services.set(service, { launch, running: launch() });
  }

  /** With `isGroup`, all signals but SIGTERM reach the program's children too, as under systemd. */
  installCommand(service: Service, command: readonly string[], { isGroup = false } = {}): void {
    const [program = "", ...args] = [...this.prefix, ...command];
    this.install(service, () => {
      const child = spawn(program, args, { stdio: "ignore", detached: isGroup });
      const ended = once(child, "exit").then(() => child.exitCode);
      const signal = (name: NodeJS.Signals): void => {
        const isRunning = child.exitCode === null && child.signalCode === null;
        if (isGroup && isRunning && name !== "SIGTERM" && child.pid !== undefined)
          process.kill(-child.pid, name);
        else child.kill(name);
      };
      return { signal, ended };
    });
  }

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

  start(...services: readonly Service[]): void {
    for (const [service, entry] of this.#services)
      if (services.includes(service)) entry.running = entry.launch();
  }

  signal(signal: NodeJS.Signals, ...services: readonly Service[]): void {
    for (const service of services) this.#services.get(service)?.running.signal(signal);
  }

  async stop(signal: "SIGTERM" | "SIGKILL", ...services: readonly Service[]): Promise<void> {
    this.signal(signal, ...services);
    for (const service of services) await this.#services.get(service)?.running.ended;
  }

  async restart(...services: readonly Service[]): Promise<void> {
    await this.stop("SIGTERM", ...services);
    this.start(...services);
  }

  async pause(durationMs: number, ...services: readonly Service[]): Promise<void> {
    this.signal("SIGSTOP", ...services);
    await delay(durationMs);
    this.signal("SIGCONT", ...services);
  }

  partitionFor(durationMs: number): Promise<void> {
    return this.#network.partitionFor(this.name, durationMs);
  }

  /** Takes the link down before it kills the processes, so that no connection is closed. */
  async powerOff(): Promise<void> {
    await this.#network.unplug(this.name);
    await this.stop("SIGKILL", ...this.#services.keys());
  }

  /** Starts no service. */
  powerOn(): Promise<void> {
    return this.#network.reboot(this.name);
  }

  /** A client on this host. It does not reconnect, and network faults do not affect it. */
  connect(): Redis {
    const path = join(this.folder, "redis.sock");
    const client = new Redis({ path, retryStrategy: () => null, enableReadyCheck: false });
    atEnd(this.#context, () => client.disconnect());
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
