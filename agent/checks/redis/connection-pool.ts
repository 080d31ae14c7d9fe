import { systemError } from "../../../common/errors.js";
import { toConnectionError } from "../../../common/redis/resp/connection-error.js";
import type { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import type { RedisConnection } from "../../../common/redis/resp/connection.js";

type Slot = {
  readonly connection: RedisConnection;
  /** The number of check runs that await replies on this connection, including those that timed out. */
  users: number;
  /** A run timed out waiting for a reply, so the connection may be dead. */
  isAbandoned: boolean;
};

export type BorrowedConnection = {
  readonly connection: RedisConnection;
  /** The connection served earlier runs, so the server may have closed it since. */
  readonly isReused: boolean;
  /** Call when the replies have arrived or the connection has failed. */
  readonly release: () => void;
  /** Call when the run times out with replies outstanding. */
  readonly abandon: () => void;
};

/** One connection for normal use, and a second one for use while a reply is overdue. */
const MAX_CONNECTIONS = 2;

/** The persistent connections of one Redis check. */
export class RedisConnectionPool {
  readonly #connect: () => RedisConnection;
  #slots: Slot[] = [];

  constructor(connect: () => RedisConnection) {
    this.#connect = connect;
  }

  /** Takes an idle connection, else opens a second one, else replaces one that still waits after a timeout. */
  acquire(): BorrowedConnection {
    // Fast path, taken thousands of times per second.
    const first = this.#slots[0];
    if (first !== undefined && isIdle(first)) return this.#borrow(first, true);
    this.#slots = this.#slots.filter((slot) => !slot.connection.isEnded);
    const idle = this.#slots.find(isIdle);
    if (idle !== undefined) return this.#borrow(idle, true);
    if (this.#slots.length >= MAX_CONNECTIONS) {
      const abandoned = this.#slots.find((slot) => slot.isAbandoned || slot.users === 0);
      // No run has timed out yet, so pipeline behind the commands on the last connection.
      if (abandoned === undefined) return this.#borrow(this.#slots[this.#slots.length - 1] as Slot, true);
      abandoned.connection.destroy(abandonedError());
      this.#slots = this.#slots.filter((slot) => slot !== abandoned);
    }
    const slot: Slot = { connection: this.#connect(), users: 0, isAbandoned: false };
    this.#slots = this.#slots.concat(slot);
    return this.#borrow(slot, false);
  }

  /** Closes idle connections whose handshake gave a warning. Call when new connections get none. */
  closeIdleWithWarning(): void {
    for (const slot of this.#slots)
      if (isIdle(slot) && slot.connection.warning !== null) slot.connection.destroy();
  }

  close(): void {
    for (const { connection } of this.#slots) connection.destroy();
    this.#slots = [];
  }

  #borrow(slot: Slot, isReused: boolean): BorrowedConnection {
    slot.users++;
    return {
      connection: slot.connection,
      isReused: isReused && slot.connection.isOpen,
      release: () => {
        slot.users--;
        if (slot.users === 0) slot.isAbandoned = false;
      },
      abandon: () => {
        slot.isAbandoned = true;
      },
    };
  }
}

function isIdle({ connection, users }: Slot): boolean {
  return users === 0 && connection.pending === 0 && !connection.isEnded;
}

/** The error for runs that still wait on a connection we close. A timeout, since the server did not close it. */
export function abandonedError(): ConnectionError {
  return toConnectionError(systemError("ETIMEDOUT", "timed out waiting for a response"));
}
