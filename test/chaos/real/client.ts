/** A client of a real server, on its Unix socket. It never sends a command twice. */
import { Redis } from "ioredis";

import type { Role } from "../history.js";
import type { LabClient } from "../lab.js";
import type { Host } from "../schedule.js";

/** The key of the list of writes. */
export const WRITES_KEY = "writes";

const LINKS: Readonly<Record<string, Role["link"]>> = { connected: "up", sync: "syncing" };

export type RealClientOptions = {
  readonly path: string;
  readonly addsKeys: boolean;
  readonly hostAt: (ip: string) => Host | null;
};

export class RealClient implements LabClient {
  readonly #options: RealClientOptions;
  readonly #redis: Redis;

  constructor(options: RealClientOptions) {
    this.#options = options;
    this.#redis = new Redis({
      path: options.path,
      retryStrategy: () => 20,
      maxRetriesPerRequest: 0,
      enableOfflineQueue: false,
      enableReadyCheck: false,
      autoResendUnfulfilledCommands: false,
      disableClientInfo: true,
      protocol: 2,
    }).on("error", () => undefined);
  }

  async append(id: number): Promise<void> {
    if (this.#options.addsKeys) this.#redis.set(`key:${id}`, id).catch(() => undefined);
    await this.#redis.rpush(WRITES_KEY, id);
  }

  async waitForReplica(timeoutMs: number): Promise<boolean> {
    return (await this.#redis.wait(1, timeoutMs)) >= 1;
  }

  async role(): Promise<Role> {
    const [role, ip, , link] = await this.#redis.role();
    if (role === "master") return { source: null, link: "down" };
    return { source: this.#options.hostAt(String(ip)), link: LINKS[String(link)] ?? "down" };
  }

  async list(from: number): Promise<readonly number[]> {
    return (await this.#redis.lrange(WRITES_KEY, from, -1)).map(Number);
  }

  close(): void {
    this.#redis.disconnect();
  }
}
