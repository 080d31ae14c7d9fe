import { ConnectionError } from "../../../redis/resp/connection-error.js";
import type { RedisLine } from "../../../redis/resp/connection.js";
import { ReplyError } from "../../../redis/resp/reply-reader.js";
import type { Reply } from "../../../redis/resp/reply-reader.js";
import { Pipe } from "./network.js";
import type { Network } from "./network.js";
import type { Process } from "./process.js";
import type { Session } from "./redis-commands.js";
import type { SimulatedRedis } from "./redis.js";

type Waiter = { readonly resolve: (reply: Reply) => void; readonly reject: (error: Error) => void };

/** As `RedisConnection`, to a simulated server. What was sent arrives, though the connection has been closed since. */
export class SimulatedLine implements RedisLine {
  readonly #client: Process;
  readonly #redis: SimulatedRedis;
  readonly #up: Pipe;
  readonly #down: Pipe;
  readonly #waiters: Waiter[] = [];
  readonly password = undefined;
  #session: Session | null = null;
  #opening: Promise<void> | null = null;
  isEnded = false;
  #isGreeted = false;
  readonly #onIdleLoss: () => void;

  constructor(network: Network, client: Process, redis: SimulatedRedis, onIdleLoss = (): void => undefined) {
    this.#onIdleLoss = onIdleLoss;
    this.#client = client;
    this.#redis = redis;
    this.#up = new Pipe(network, client.host, redis.host);
    this.#down = new Pipe(network, redis.host, client.host);
  }

  get isOpen(): boolean {
    return this.#isGreeted && !this.isEnded;
  }

  open(): Promise<void> {
    this.#opening ??= this.send("CLIENT", ["SETNAME", "clusterduck"]).then(() => {
      this.#isGreeted = true;
    });
    return this.#opening;
  }

  send(name: string, args: readonly string[]): Promise<Reply> {
    return new Promise((resolve, reject) => {
      if (this.isEnded) return reject(new ConnectionError("closed", "the server closed the connection"));
      this.#waiters.push({ resolve, reject });
      this.#up.send(() => this.#arrive(name, args));
    });
  }

  destroy(why: ConnectionError | null = null): void {
    if (this.isEnded) return;
    this.isEnded = true;
    for (const { reject } of this.#waiters.splice(0))
      reject(why ?? new ConnectionError("closed", "the server closed the connection"));
  }

  #arrive(name: string, args: readonly string[]): void {
    const hangUp = (): void => this.#down.send(() => this.#client.run(() => this.#lose()));
    if (this.#session === null && !this.#redis.process.isDead) {
      this.#session = {
        run: this.#redis.run,
        isBlocked: false,
        queue: [],
        reply: (reply) => this.#down.send(() => this.#client.run(() => this.#answer(reply))),
        hangUp,
        isAbandoned: () => this.isEnded,
      };
      this.#redis.connected(this.#session);
    }
    if (this.#session?.run !== this.#redis.run || this.#redis.process.isDead) hangUp();
    else this.#redis.receive(this.#session, name, args);
  }

  #lose(): void {
    const isIdleLoss = this.isOpen && this.#waiters.length === 0;
    this.destroy();
    if (isIdleLoss) this.#onIdleLoss();
  }

  #answer(reply: Reply): void {
    const waiter = this.#waiters.shift();
    if (reply instanceof ReplyError) waiter?.reject(reply);
    else waiter?.resolve(reply);
  }
}
