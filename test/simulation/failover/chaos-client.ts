/** A client of a simulated server, on the same host. */
import type { Role } from "../../chaos/history.js";
import type { LabClient } from "../../chaos/lab.js";
import type { Host, Wait } from "../../chaos/schedule.js";
import type { Invariants } from "./invariants.js";
import type { ClientSession } from "./redis-commands.js";
import type { SimulatedRedis } from "./redis.js";

const FAILED = new Error("The server replied with an error, or closed the connection");
const LINKS = { connect: "down", handshake: "down", sync: "syncing", connected: "up" } as const;

/** The list of writes from this index on. */
export function writesOf({ entries, hasDeletions }: SimulatedRedis, from = 0): readonly number[] {
  const writes = hasDeletions ? entries.filter(({ isDeletion }) => !isDeletion) : entries;
  return writes.slice(from).map(({ write }) => write);
}

export class SimulatedClient implements LabClient {
  readonly #redis: SimulatedRedis;
  readonly #hostAt: (addr: string | null) => Host | null;
  readonly #invariants: Invariants;
  #session: ClientSession | null = null;
  #isClosed = false;
  #failPending = (): void => undefined;

  constructor(redis: SimulatedRedis, hostAt: (addr: string | null) => Host | null, invariants: Invariants) {
    this.#invariants = invariants;
    this.#redis = redis;
    this.#hostAt = hostAt;
  }

  append(id: number | null): Promise<void> {
    if (id !== null) this.#invariants.onSend(id);
    return this.#request((reply, fail) =>
      this.#redis.write(id, (isAcknowledged) => (isAcknowledged ? reply() : fail())),
    );
  }

  touch(): Promise<void> {
    return this.append(null);
  }

  confirm(wait: Wait, timeoutMs: number): Promise<boolean> {
    return this.#request((reply) => this.#redis.replication.waitForReplicas(wait, timeoutMs, reply));
  }

  role(): Promise<Role> {
    const redis = this.#redis;
    return this.#request((reply) =>
      reply({
        source: this.#hostAt(redis.primary),
        link: LINKS[redis.link],
        isPrimary: redis.primary === null,
      }),
    );
  }

  list(from: number): Promise<readonly number[]> {
    const redis = this.#redis;
    return this.#request((reply, fail) => (redis.isLoading ? fail() : reply(writesOf(redis, from))));
  }

  #request<Reply>(handle: (reply: (value: Reply) => void, fail: () => void) => void): Promise<Reply> {
    const { process } = this.#redis;
    // The client learns of a connection that was closed between two requests from the second one.
    const isLost = this.#isClosed || process.isDead;
    this.#isClosed = false;
    if (isLost) return Promise.reject(FAILED);
    const session = (this.#session ??= this.#connect());
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(FAILED);
      this.#failPending = fail;
      process.run(() => {
        if (session === this.#session) handle(resolve, fail);
      });
    });
  }

  #connect(): ClientSession {
    const session: ClientSession = {
      run: this.#redis.run,
      usesUnixSocket: true,
      isBlocked: false,
      queue: [],
      reply: () => undefined,
      hangUp: () => {
        this.#session = null;
        this.#isClosed = true;
        this.#failPending();
      },
      isAbandoned: () => false,
    };
    this.#redis.connected(session);
    return session;
  }
}
