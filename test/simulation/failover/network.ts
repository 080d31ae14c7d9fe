import type { Clock } from "../../../common/async/clock.js";
import type { Random } from "../../../common/async/random.js";

/** The TCP retransmission timeout. It doubles with every attempt. */
const RETRANSMIT_MS = 200;
const RETRANSMIT_MAX_MS = 5_000;

export class FailoverNetwork {
  readonly clock: Clock;
  readonly random: Random;
  /** The maximum one-way delay between two hosts. */
  maxDelayMs = 2;
  readonly #cuts = new Set<string>();
  readonly #poweredOff = new Set<string>();
  /** When each directed link was last restored. */
  readonly #restoredAtMs = new Map<string, number>();

  constructor(clock: Clock, random: Random) {
    this.clock = clock;
    this.random = random;
  }

  cut(from: string, to: string): void {
    this.#cuts.add(`${from}>${to}`);
  }

  restore(from: string, to: string): void {
    const link = `${from}>${to}`;
    if (this.#cuts.delete(link)) this.#restoredAtMs.set(link, this.clock.monotonicMs());
  }

  /** A host without power neither sends nor receives. */
  power(host: string, isOn: boolean): void {
    if (isOn) this.#poweredOff.delete(host);
    else this.#poweredOff.add(host);
  }

  isOn(host: string): boolean {
    return !this.#poweredOff.has(host);
  }

  heal(): void {
    for (const link of this.#cuts) this.#restoredAtMs.set(link, this.clock.monotonicMs());
    this.#cuts.clear();
    this.#poweredOff.clear();
  }

  carries(from: string, to: string): boolean {
    if (this.#poweredOff.has(from) || this.#poweredOff.has(to)) return false;
    return from === to || !this.#cuts.has(`${from}>${to}`);
  }

  connects(one: string, other: string): boolean {
    return this.carries(one, other) && this.carries(other, one);
  }

  /** Since when the two hosts have not been partitioned in either direction. */
  uncutSinceMs(one: string, other: string): number {
    const links = [`${one}>${other}`, `${other}>${one}`];
    if (links.some((link) => this.#cuts.has(link))) return this.clock.monotonicMs();
    return Math.max(...links.map((link) => this.#restoredAtMs.get(link) ?? 0));
  }
}

/** One direction of a TCP connection. Messages arrive in order, however late. */
export class Pipe {
  readonly #network: FailoverNetwork;
  readonly #from: string;
  readonly #to: string;
  readonly #queue: (() => void)[] = [];
  #tries = 0;
  #isClosed = false;

  constructor(network: FailoverNetwork, from: string, to: string) {
    this.#network = network;
    this.#from = from;
    this.#to = to;
  }

  send(deliver: () => void): void {
    this.#queue.push(deliver);
    if (this.#queue.length > 1) return;
    const { random, maxDelayMs } = this.#network;
    this.#flushIn(this.#from === this.#to ? random() * 0.2 : 0.1 + random() * maxDelayMs);
  }

  /** Messages in flight are lost. */
  close(): void {
    this.#isClosed = true;
  }

  #flushIn(durationMs: number): void {
    this.#network.clock.after(durationMs, () => {
      if (this.#isClosed) return;
      if (this.#network.carries(this.#from, this.#to)) {
        this.#tries = 0;
        for (const deliver of this.#queue.splice(0)) deliver();
      } else this.#flushIn(Math.min(RETRANSMIT_MAX_MS, RETRANSMIT_MS * 2 ** this.#tries++));
    });
  }
}
