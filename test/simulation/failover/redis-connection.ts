import { ConnectionError } from "../../../redis/resp/connection-error.js";
import type { RedisSocket } from "../../../redis/resp/connection.js";
import { ReplyError } from "../../../redis/resp/reply-reader.js";
import type { RedisReply } from "../../../redis/resp/reply-reader.js";
import { Pipe } from "./network.js";
import type { FailoverNetwork } from "./network.js";
import type { SimulatedProcess } from "./process.js";
import type { ClientSession } from "./redis-commands.js";
import type { SimulatedRedis } from "./redis.js";

type Waiter = { readonly resolve: (reply: RedisReply) => void; readonly reject: (error: Error) => void };

/** A `RedisConnection` to a simulated server. Commands already sent still arrive after the connection closes. */
export class SimulatedRedisConnection implements RedisSocket {
  readonly #client: SimulatedProcess;
  readonly #redis: SimulatedRedis;
  readonly #up: Pipe;
  readonly #down: Pipe;
  readonly #waiters: Waiter[] = [];
  readonly password = undefined;
  #session: ClientSession | null = null;
  #opening: Promise<void> | null = null;
  isEnded = false;
  #isHandshakeDone = false;
  readonly #onIdleLoss: () => void;

  constructor(
    network: FailoverNetwork,
    client: SimulatedProcess,
    redis: SimulatedRedis,
    onIdleLoss = (): void => undefined,
  ) {
    this.#onIdleLoss = onIdleLoss;
    this.#client = client;
    this.#redis = redis;
    this.#up = new Pipe(network, client.host, redis.host);
    this.#down = new Pipe(network, redis.host, client.host);
  }

  get isOpen(): boolean {
    return this.#isHandshakeDone && !this.isEnded;
  }

  open(): Promise<void> {
    this.#opening ??= this.send("CLIENT", ["SETNAME", "clusterduck"]).then(() => {
      this.#isHandshakeDone = true;
    });
    return this.#opening;
  }

  send(name: string, args: readonly string[]): Promise<RedisReply> {
    return new Promise((resolve, reject) => {
      if (this.isEnded) return reject(new ConnectionError("closed", "the server closed the connection"));
      this.#waiters.push({ resolve, reject });
      this.#up.send(() => this.#deliverCommand(name, args));
    });
  }

  destroy(reason: ConnectionError | null = null): void {
    if (this.isEnded) return;
    this.isEnded = true;
    for (const { reject } of this.#waiters.splice(0))
      reject(reason ?? new ConnectionError("closed", "the server closed the connection"));
  }

  #deliverCommand(name: string, args: readonly string[]): void {
    const hangUp = (): void => this.#down.send(() => this.#client.run(() => this.#onConnectionLost()));
    if (this.#session === null && !this.#redis.process.isDead) {
      this.#session = {
        run: this.#redis.run,
        isBlocked: false,
        queue: [],
        reply: (reply) => this.#down.send(() => this.#client.run(() => this.#deliverReply(reply))),
        hangUp,
        isAbandoned: () => this.isEnded,
      };
      this.#redis.connected(this.#session);
    }
    if (this.#session?.run !== this.#redis.run || this.#redis.process.isDead) hangUp();
    else this.#redis.receive(this.#session, name, args);
  }

  #onConnectionLost(): void {
    const isIdleLoss = this.isOpen && this.#waiters.length === 0;
    this.destroy();
    if (isIdleLoss) this.#onIdleLoss();
  }

  #deliverReply(reply: RedisReply): void {
    const waiter = this.#waiters.shift();
    if (reply instanceof ReplyError) waiter?.reject(reply);
    else waiter?.resolve(reply);
  }
}
