import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { messageOf } from "../../common/errors.js";

const KEY = "writes";
const PAUSE_MS = 50;

/** Writes consecutive numbers to a Redis port, without retries, and remembers which of them were acknowledged. */
export class RedisWriter {
  readonly acknowledged: string[] = [];
  /** Failed writes, except during an expected outage. */
  readonly failures: string[] = [];
  isOutageExpected = false;
  readonly #client: Redis;
  readonly #running: Promise<void>;
  #isStopped = false;

  constructor(port: number) {
    this.#client = new Redis(port, "127.0.0.1", {
      commandTimeout: 10_000,
      maxRetriesPerRequest: 0,
      autoResendUnfulfilledCommands: false,
      retryStrategy: () => 50,
    }).on("error", () => undefined);
    this.#running = this.#run();
  }

  /** Acknowledged writes that the current primary does not have. */
  async lost(): Promise<readonly string[]> {
    const expected = [...this.acknowledged];
    const stored = new Set(await this.#client.smembers(KEY));
    return expected.filter((value) => !stored.has(value));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    this.#client.disconnect();
  }

  async #run(): Promise<void> {
    for (let number = 1; !this.#isStopped; number++) {
      try {
        // Replication is asynchronous: a write must survive a killed primary only after a replica has confirmed it.
        await Promise.all([this.#client.sadd(KEY, number), this.#client.wait(1, 0)]);
        this.acknowledged.push(String(number));
      } catch (thrown) {
        if (!this.isOutageExpected) this.failures.push(`${new Date().toISOString()} ${messageOf(thrown)}`);
      }
      await delay(PAUSE_MS);
    }
  }
}
