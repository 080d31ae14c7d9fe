import type { ConnectionOptions } from "node:tls";
import { Redis } from "ioredis";

export type RedisTarget = {
  readonly host: string;
  readonly port: number;
  readonly password: string;
  readonly username?: string;
  readonly tls?: ConnectionOptions;
};

/**
 * A client that knows nothing about failover. It reconnects after a closed connection or a timeout, keeps its connection
 * after an error reply such as READONLY, and never repeats a command.
 */
export class PlainClient {
  readonly #target: RedisTarget;
  readonly #timeoutMs: number;
  #connection: Redis | null = null;

  constructor(target: RedisTarget, timeoutMs: number) {
    this.#target = target;
    this.#timeoutMs = timeoutMs;
  }

  async call(command: string, ...args: (string | number)[]): Promise<unknown> {
    const connection = this.#connection?.status === "ready" ? this.#connection : await this.#connect();
    try {
      return await connection.call(command, ...args);
    } catch (error) {
      if ((error as Error).name !== "ReplyError") this.close();
      throw error;
    }
  }

  close(): void {
    this.#connection?.disconnect();
    this.#connection = null;
  }

  async #connect(): Promise<Redis> {
    this.close();
    const connection = new Redis({
      ...this.#target,
      protocol: 2,
      lazyConnect: true,
      enableReadyCheck: false,
      disableClientInfo: true,
      retryStrategy: null,
      connectTimeout: this.#timeoutMs,
      commandTimeout: this.#timeoutMs,
      disconnectTimeout: 0,
    });
    this.#connection = connection;
    // The event has the cause. The promise only reports a closed connection.
    await new Promise(
      (resolve, reject) => void connection.on("error", reject).connect().then(resolve, reject),
    );
    return connection;
  }
}

/** Sends one command on a connection of its own. */
export async function callOnce(
  target: RedisTarget,
  command: string,
  ...args: (string | number)[]
): Promise<unknown> {
  const client = new PlainClient(target, 20_000);
  try {
    return await client.call(command, ...args);
  } finally {
    client.close();
  }
}

export async function countMissing(target: RedisTarget, keys: readonly string[]): Promise<number> {
  let missing = keys.length;
  for (let at = 0; at < keys.length; at += 5_000)
    missing -= Number(await callOnce(target, "EXISTS", ...keys.slice(at, at + 5_000)));
  return missing;
}
