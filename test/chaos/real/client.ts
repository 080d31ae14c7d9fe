/** A client of a real server, on its Unix socket. It never sends a command twice. */
import { Redis } from "ioredis";

import type { Role } from "../history.js";
import type { LabClient } from "../lab.js";
import type { Host, Wait } from "../schedule.js";

/** The key of the list of writes. */
export const WRITES_KEY = "writes";

const LINKS: Readonly<Record<string, Role["link"]>> = { connected: "up", sync: "syncing" };

export type RealClientOptions = {
  readonly path: string;
  readonly addsKeys: boolean;
  readonly hostAt: (ip: string) => Host | null;
  /** Called before `WAITAOF` is sent for this write. */
  readonly onWaitAof?: (id: number) => void;
};

export class RealClient implements LabClient {
  readonly #options: RealClientOptions;
  readonly #redis: Redis;
  #lastWrite = 0;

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
    this.#lastWrite = id;
    if (this.#options.addsKeys) this.#redis.set(`key:${id}`, id).catch(() => undefined);
    await this.#redis.rpush(WRITES_KEY, id);
  }

  async touch(): Promise<void> {
    await this.#redis.del("absent");
  }

  async confirm({ replicas, isAof }: Wait, timeoutMs: number): Promise<boolean> {
    if (!isAof) return (await this.#redis.wait(replicas, timeoutMs)) >= replicas;
    this.#options.onWaitAof?.(this.#lastWrite);
    const [local, remote] = (await this.#redis.call("WAITAOF", 1, replicas, timeoutMs)) as [number, number];
    return local >= 1 && remote >= replicas;
  }

  async role(): Promise<Role> {
    const [role, ip, , link] = await this.#redis.role();
    if (role === "master") return { source: null, link: "down", isPrimary: true };
    return { source: this.#options.hostAt(String(ip)), link: LINKS[String(link)] ?? "down" };
  }

  async list(from: number): Promise<readonly number[]> {
    return (await this.#redis.lrange(WRITES_KEY, from, -1)).map(Number);
  }

  close(): void {
    this.#redis.disconnect();
  }
}
