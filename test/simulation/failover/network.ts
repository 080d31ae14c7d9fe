import type { Clock } from "../../../common/async/clock.js";
import type { Random } from "../../../common/async/random.js";

/** Which incoming packets a host answers with a reset: new connections to Redis, all packets to Redis, or all. */
export type Firewall = "redisConnect" | "redis" | "all";
type Packet = "redisConnect" | "redisData" | "other";

export class FailoverNetwork {
  readonly clock: Clock;
  readonly random: Random;
  /** The maximum one-way delay between two hosts. */
  maxDelayMs = 2;
  /** The probability that a packet between two hosts is lost. */
  lossRate = 0;
  /** By host: an additional one-way delay to all other hosts. */
  readonly distancesMs = new Map<string, number>();
  readonly firewalls = new Map<string, Firewall>();
  /** The hosts that drop all packets from other hosts to their Redis port. */
  readonly blockedRedis = new Set<string>();
  readonly #boots = new Map<string, number>();
  /** The number of faults that cut each directed link. */
  readonly #cuts = new Map<string, number>();
  readonly #poweredOff = new Set<string>();
  /** When each directed link was last restored. */
  readonly #restoredAtMs = new Map<string, number>();

  constructor(clock: Clock, random: Random) {
    this.clock = clock;
    this.random = random;
  }

  cut(from: string, to: string): void {
    const link = `${from}>${to}`;
    this.#cuts.set(link, (this.#cuts.get(link) ?? 0) + 1);
  }

  restore(from: string, to: string): void {
    const link = `${from}>${to}`;
    const count = this.#cuts.get(link) ?? 0;
    if (count > 1) this.#cuts.set(link, count - 1);
    else if (this.#cuts.delete(link)) this.#restoredAtMs.set(link, this.clock.monotonicMs());
  }

  /** A host without power neither sends nor receives, and forgets its connections without closing them. */
  power(host: string, isOn: boolean): void {
    if (isOn === this.isOn(host)) return;
    this.#boots.set(host, this.bootOf(host) + 1);
    if (isOn) this.#poweredOff.delete(host);
    else this.#poweredOff.add(host);
  }

  bootOf(host: string): number {
    return this.#boots.get(host) ?? 0;
  }

  isOn(host: string): boolean {
    return !this.#poweredOff.has(host);
  }

  heal(): void {
    for (const link of this.#cuts.keys()) this.#restoredAtMs.set(link, this.clock.monotonicMs());
    this.#cuts.clear();
    for (const host of this.#poweredOff) this.power(host, true);
    this.firewalls.clear();
  }

  carries(from: string, to: string): boolean {
    if (this.#poweredOff.has(from) || this.#poweredOff.has(to)) return false;
    return from === to || this.#cuts.size === 0 || !this.#cuts.has(`${from}>${to}`);
  }

  connects(one: string, other: string): boolean {
    return this.carries(one, other) && this.carries(other, one);
  }

  /** Whether coordinators on these hosts can exchange messages. */
  talks(one: string, other: string): boolean {
    return this.isOpen(one, other, "other") && this.isOpen(other, one, "other");
  }

  rejects(from: string, to: string, packet: Packet): boolean {
    const firewall = from === to ? undefined : this.firewalls.get(to);
    return firewall === "all" || firewall === packet || (firewall === "redis" && packet !== "other");
  }

  isOpen(from: string, to: string, packet: Packet): boolean {
    return this.carries(from, to) && !this.rejects(from, to, packet);
  }

  /** Whether a new connection gets through to the Redis port. */
  reachesRedis(client: string, server: string): boolean {
    return (
      !this.dropsRedis(client, server) &&
      this.isOpen(client, server, "redisConnect") &&
      this.isOpen(server, client, "other")
    );
  }

  dropsRedis(client: string, server: string): boolean {
    return client !== server && this.blockedRedis.has(server);
  }

  losesPacket(from: string, to: string): boolean {
    return this.lossRate > 0 && from !== to && this.random() < this.lossRate;
  }

  delayMs(from: string, to: string): number {
    if (from === to) return this.random() * 0.2;
    const distanceMs = (this.distancesMs.get(from) ?? 0) + (this.distancesMs.get(to) ?? 0);
    return 0.1 + distanceMs + this.random() * this.maxDelayMs;
  }

  /** Since when the two hosts have not been partitioned in either direction. */
  uncutSinceMs(one: string, other: string): number {
    const links = [`${one}>${other}`, `${other}>${one}`];
    if (links.some((link) => this.#cuts.has(link))) return this.clock.monotonicMs();
    return Math.max(...links.map((link) => this.#restoredAtMs.get(link) ?? 0));
  }
}
