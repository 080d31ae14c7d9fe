import { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import type { RedisSocket } from "../../../common/redis/resp/connection.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import type { RedisReply } from "../../../common/redis/resp/reply-reader.js";
import type { FailoverNetwork } from "./network.js";
import type { SimulatedProcess } from "./process.js";
import type { ClientSession } from "./redis-commands.js";
import type { SimulatedRedis } from "./redis.js";
import { connectTcp } from "./tcp.js";
import type { Pipe } from "./tcp.js";

const CLOSED = new ConnectionError("closed", "the server closed the connection");
const REFUSED = new ConnectionError("socket", "connect ECONNREFUSED", { code: "ECONNREFUSED" });

type Waiter = { readonly resolve: (reply: RedisReply) => void; readonly reject: (error: Error) => void };

/** A `RedisConnection` to a simulated server. Commands already sent still arrive after `destroy`. */
export class SimulatedRedisConnection implements RedisSocket {
  readonly #client: SimulatedProcess;
  readonly #listener: () => SimulatedRedis;
  readonly #host: string;
  readonly #up: Pipe;
  readonly #down: Pipe;
  readonly #waiters: Waiter[] = [];
  readonly #onIdleLoss: () => void;
  readonly password = undefined;
  #accepted: { readonly redis: SimulatedRedis; readonly session: ClientSession } | null = null;
  /** Commands that wait for the TCP handshake. */
  readonly #unsent: (() => void)[] = [];
  #opening: Promise<void> | null = null;
  #isHandshakeDone = false;
  /** The kernel accepts a connection even while the server is stalled. */
  isConnected = false;
  isEnded = false;
  isClosedByServer = false;

  /** @param listener Returns the server that has the address now. */
  constructor(
    network: FailoverNetwork,
    client: SimulatedProcess,
    listener: () => SimulatedRedis,
    onIdleLoss = (): void => undefined,
  ) {
    this.#onIdleLoss = onIdleLoss;
    this.#client = client;
    this.#listener = listener;
    this.#host = listener().host;
    const { up, down } = connectTcp(network, {
      client: client.host,
      server: this.#host,
      port: "redis",
      onClientReset: () => client.run(() => this.#onConnectionLost()),
      onServerReset: () => undefined,
    });
    this.#up = up;
    this.#down = down;
  }

  get isOpen(): boolean {
    return this.#isHandshakeDone && !this.isEnded;
  }

  get peer(): "local" | "remote" | null {
    if (!this.isConnected) return null;
    return this.#host === this.#client.host ? "local" : "remote";
  }

  open(): Promise<void> {
    if (this.#opening === null) this.#up.send(() => this.#accept());
    this.#opening ??= this.send("CLIENT", ["SETNAME", "clusterduck"]).then(() => {
      this.#isHandshakeDone = true;
    });
    return this.#opening;
  }

  send(name: string, args: readonly string[]): Promise<RedisReply> {
    return new Promise((resolve, reject) => {
      if (this.isEnded) return reject(CLOSED);
      this.#waiters.push({ resolve, reject });
      if (this.isConnected) this.#up.send(() => this.#deliverCommand(name, args));
      else this.#unsent.push(() => this.#deliverCommand(name, args));
    });
  }

  destroy(reason: ConnectionError | null = null): void {
    if (this.isEnded) return;
    this.isEnded = true;
    if (!this.isConnected) this.#up.close();
    for (const { reject } of this.#waiters.splice(0)) reject(reason ?? CLOSED);
  }

  abort(reason: ConnectionError | null = null): void {
    if (this.#waiters.length > 0) this.#up.close();
    this.destroy(reason);
  }

  #accept(): void {
    const redis = this.#listener();
    if (redis.process.isDead || redis.host !== this.#host)
      return this.#toClient(() => this.#onConnectionLost());
    const session: ClientSession = {
      run: redis.run,
      isBlocked: false,
      queue: [],
      reply: (reply) => this.#toClient(() => this.#deliverReply(reply)),
      hangUp: () => {
        session.isClosed = true;
        this.#toClient(() => {
          this.isClosedByServer = !this.isEnded;
          this.#onConnectionLost();
        });
      },
      isAbandoned: () => this.isEnded,
    };
    this.#accepted = { redis, session };
    redis.connected(session);
    this.#toClient(() => {
      this.isConnected = !this.isEnded;
      for (const deliver of this.#unsent.splice(0)) this.#up.send(deliver);
    });
  }

  #toClient(task: () => void): void {
    if (!this.isEnded) this.#down.send(() => this.#client.run(task));
  }

  #deliverCommand(name: string, args: readonly string[]): void {
    this.#accepted?.redis.receive(this.#accepted.session, name, args);
  }

  #onConnectionLost(): void {
    const isIdleLoss = this.isOpen && this.#waiters.length === 0;
    this.destroy(this.isConnected ? CLOSED : REFUSED);
    if (isIdleLoss) this.#onIdleLoss();
  }

  #deliverReply(reply: RedisReply): void {
    const waiter = this.#waiters.shift();
    if (reply instanceof ReplyError) waiter?.reject(reply);
    else waiter?.resolve(reply);
  }
}
