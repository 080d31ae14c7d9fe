import type { Socket } from "node:net";
import type { Clock } from "../../../common/async/clock.js";

/** How long a client may take to read a response. */
const READ_TIMEOUT_MS = 30_000;

/** Disconnects slow readers, each of which keeps an outdated body in memory. A shared body counts once. */
export class UnsentBodies {
  readonly #clock: Clock;
  readonly #bytesMax: number;
  /** Oldest first. */
  readonly #readers = new Map<Buffer, Set<() => void>>();
  #bytes = 0;

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  /** Returns a function to call when the body is sent or the connection has closed. */
  add(body: Buffer, socket: Pick<Socket, "destroy">): () => void {
    const readers = this.#readers.get(body) ?? this.#admit(body);
    const release = (): void => {
      if (!readers.delete(disconnect)) return;
      cancelTimer();
      if (readers.size > 0) return;
      this.#readers.delete(body);
      this.#bytes -= body.length;
    };
    const disconnect = (): void => {
      release();
      socket.destroy();
    };
    const cancelTimer = this.#clock.deadline(READ_TIMEOUT_MS, disconnect);
    readers.add(disconnect);
    return release;
  }

  #admit(body: Buffer): Set<() => void> {
    for (const oldest of this.#readers.values()) {
      if (this.#bytes + body.length <= this.#bytesMax) break;
      for (const disconnect of oldest) disconnect();
    }
    const readers = new Set<() => void>();
    this.#readers.set(body, readers);
    this.#bytes += body.length;
    return readers;
  }
}
