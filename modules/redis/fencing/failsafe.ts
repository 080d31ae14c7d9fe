/** Queries the other nodes of a cluster while the leader renews no lease. `permit.ts` evaluates the replies. */
import type { Clock } from "../../../common/async/clock.js";
import type { RedisDriver } from "../client/driver.js";
import type { PeerReply } from "../safety/permit.js";

type Peer = Pick<RedisDriver, "countedStatus" | "close">;

export class Failsafe {
  readonly #clock: Clock;
  readonly #connect: (addr: string) => Peer;
  readonly #peers = new Map<string, Peer>();
  /** An agent that gets little CPU reads a reply only after the timer for the next query has fired. */
  readonly #pending = new Map<Peer, { readonly isDueAgain: boolean }>();

  constructor(clock: Clock, connect: (addr: string) => Peer) {
    this.#clock = clock;
    this.#connect = connect;
  }

  /** Each node has one query in flight, so that a slow or lost one delays no other. A further one follows its reply. */
  query(addrs: readonly string[], onReply: (reply: PeerReply) => void): void {
    for (const addr of addrs) {
      const peer = this.#peers.get(addr) ?? this.#connect(addr);
      this.#peers.set(addr, peer);
      if (this.#pending.has(peer)) this.#pending.set(peer, { isDueAgain: true });
      else void this.#send(addr, peer, onReply);
    }
  }

  /** Closes the connections. The next query opens them again. */
  close(): void {
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
  }

  async #send(addr: string, peer: Peer, onReply: (reply: PeerReply) => void): Promise<void> {
    this.#pending.set(peer, { isDueAgain: false });
    const sentMs = this.#clock.monotonicMs();
    const status = await peer.countedStatus().catch(() => null);
    const isDueAgain = this.#pending.get(peer)?.isDueAgain === true && this.#peers.get(addr) === peer;
    this.#pending.delete(peer);
    if (isDueAgain) void this.#send(addr, peer, onReply);
    if (status !== null) onReply({ addr, sentMs, status });
  }
}
