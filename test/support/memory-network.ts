import type { RaftMessage } from "../../coordinator/log/raft/message.js";
import { decodeEnvelopeBytes, encodeEnvelopeBytes } from "./raft/envelope-bytes.js";
import type { PeerTransport, TransportHandler } from "../../coordinator/log/transport/peer-transport.js";

/**
 * An in-process Raft network. Messages pass through the codec and arrive in order without delay, unless the sender or
 * the receiver is partitioned.
 */
export class MemoryNetwork {
  readonly #handlers = new Map<string, TransportHandler>();
  readonly #partitioned = new Set<string>();

  join(id: string): PeerTransport {
    return {
      start: (handler) => this.#handlers.set(id, handler),
      setPeers: () => undefined,
      send: (messages) => {
        for (const message of messages) this.#deliver(message);
      },
      sendSnapshot: async (message, { data }) => {
        const { to } = message;
        if (!this.#isLinked(id, to)) return false;
        try {
          await this.#handlers.get(to)?.onSnapshot(message, data);
        } catch {
          return false;
        }
        return this.#isLinked(id, to);
      },
      links: () =>
        [...this.#handlers.keys()]
          .filter((other) => other !== id)
          .sort()
          .map((other) => {
            const isConnected = this.#isLinked(id, other);
            return {
              id: other,
              isConnected,
              problem: isConnected ? null : "cut off",
              refusal: null,
              droppedMessages: 0,
            };
          }),
      close: () => {
        this.#handlers.delete(id);
        return Promise.resolve();
      },
    };
  }

  /** Partitions this member from all others. */
  cutOff(id: string): void {
    this.#partitioned.add(id);
  }

  heal(id: string): void {
    this.#partitioned.delete(id);
  }

  #deliver(message: RaftMessage): void {
    const { from, to } = message;
    const bytes = encodeEnvelopeBytes({ clusterId: "memory", from, to, messages: [message] });
    setImmediate(() => {
      if (!this.#isLinked(from, to)) return;
      this.#handlers.get(to)?.onMessages(decodeEnvelopeBytes(bytes).messages);
    });
  }

  #isLinked(from: string, to: string): boolean {
    return this.#handlers.has(to) && !this.#partitioned.has(from) && !this.#partitioned.has(to);
  }
}
