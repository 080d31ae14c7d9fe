/** Queries the other nodes of a cluster while the leader renews no lease. `permit.ts` evaluates the replies. */
import type { Clock } from "../../common/async/clock.js";
import type { RedisDriver } from "../../redis/driver.js";
import type { PeerReply } from "../../redis/safety/permit.js";

type Peer = Pick<RedisDriver, "countedStatus" | "close">;

export class Failsafe {
  readonly #clock: Clock;
  readonly #connect: (addr: string) => Peer;
  readonly #peers = new Map<string, Peer>();
  readonly #pending = new Set<Peer>();

  constructor(clock: Clock, connect: (addr: string) => Peer) {
    this.#clock = clock;
    this.#connect = connect;
  }

  /** Queries each node that has no query in flight, so that a slow or lost one delays no other. */
  query(addrs: readonly string[], onReply: (reply: PeerReply) => void): void {
    for (const addr of addrs) {
      const peer = this.#peers.get(addr) ?? this.#connect(addr);
      this.#peers.set(addr, peer);
      if (this.#pending.has(peer)) continue;
      this.#pending.add(peer);
      const sentMs = this.#clock.monotonicMs();
      void peer
        .countedStatus()
        .finally(() => this.#pending.delete(peer))
        .then(
          (status) => onReply({ addr, sentMs, status }),
          () => undefined,
        );
    }
  }

  /** Closes the connections. The next query opens them again. */
  close(): void {
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
  }
}
