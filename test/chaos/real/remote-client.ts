/** The application's TCP connections. They come from the test's own network namespace, which is none of the hosts. */
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

export class RemoteClient {
  readonly #connections = new Map<string, Redis>();

  /** Resolves with null after an error reply, a closed connection or the timeout. The next call then reconnects. */
  async call(addr: string, timeoutMs: number, name: string, ...args: readonly string[]): Promise<unknown> {
    const redis = this.#connections.get(addr) ?? connect(addr);
    this.#connections.set(addr, redis);
    const reply = await Promise.race([redis.call(name, ...args).catch(() => null), delay(timeoutMs, null)]);
    if (reply === null) {
      this.#connections.delete(addr);
      redis.disconnect();
    }
    return reply;
  }

  close(): void {
    for (const redis of this.#connections.values()) redis.disconnect();
  }
}

function connect(addr: string): Redis {
  return new Redis(addr, {
    retryStrategy: () => null,
    connectTimeout: 1_000,
    enableReadyCheck: false,
    disableClientInfo: true,
    protocol: 2,
  }).on("error", () => undefined);
}
