import type { RaftMessage } from "../../../coordinator/log/raft/message.js";
import type { Random } from "../../../common/async/random.js";
import type { EventQueue } from "../health/timeline.js";

export type RaftNetworkOptions = {
  readonly timeline: EventQueue;
  readonly random: Random;
  /** Encodes and decodes a message, so that only what the wire format carries is delivered. */
  readonly carry: (message: RaftMessage) => RaftMessage;
  readonly deliver: (message: RaftMessage, attachment: Uint8Array | null) => void;
};

/** The network between the members. Each pair has two links, one in each direction. */
export class RaftNetwork {
  /** The shares of messages that are dropped and duplicated. */
  dropRate = 0;
  duplicateRate = 0;
  minDelayMs = 0.2;
  maxDelayMs = 2;
  /** Whether messages may overtake each other. Otherwise each link is FIFO, like a stream. */
  isReordering = false;
  /** The share of messages that are delayed by up to one more second. */
  stragglerRate = 0;
  readonly #options: RaftNetworkOptions;
  readonly #cutLinks = new Set<string>();
  readonly #lastArrivalMs = new Map<string, number>();

  constructor(options: RaftNetworkOptions) {
    this.#options = options;
  }

  /** Cuts one direction. */
  cut(from: string, to: string): void {
    this.#cutLinks.add(`${from}>${to}`);
  }

  restore(from: string, to: string): void {
    this.#cutLinks.delete(`${from}>${to}`);
  }

  heal(): void {
    this.#cutLinks.clear();
  }

  isOpen(from: string, to: string): boolean {
    return !this.#cutLinks.has(`${from}>${to}`);
  }

  send(message: RaftMessage, attachment: Uint8Array | null = null): void {
    const { random } = this.#options;
    if (!this.isOpen(message.from, message.to) || random() < this.dropRate) return;
    const carried = this.#options.carry(message);
    this.#scheduleDelivery(carried, attachment);
    if (random() < this.duplicateRate) this.#scheduleDelivery(carried, attachment);
  }

  #scheduleDelivery(message: RaftMessage, attachment: Uint8Array | null): void {
    const { timeline, random, deliver } = this.#options;
    const link = `${message.from}>${message.to}`;
    const straggle = this.stragglerRate > 0 && random() < this.stragglerRate ? random() * 1000 : 0;
    const delayMs = this.minDelayMs + random() * (this.maxDelayMs - this.minDelayMs) + straggle;
    let atMs = timeline.nowMs + delayMs;
    if (!this.isReordering) {
      atMs = Math.max(atMs, this.#lastArrivalMs.get(link) ?? 0);
      this.#lastArrivalMs.set(link, atMs);
    }
    timeline.at(atMs, () => {
      if (this.isOpen(message.from, message.to)) deliver(message, attachment);
    });
  }
}
