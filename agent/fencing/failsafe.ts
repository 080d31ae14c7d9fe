/**
 * Confirms a primary without coordinators. While every other node is its replica, no other node is a primary, and a
 * leader must keep one of them detached for longer than `FAILSAFE_MS` before it promotes any node.
 */
import type { Clock } from "../../common/async/clock.js";
import type { RedisDriver } from "../../redis/driver.js";
import type { ServerStatus } from "../../redis/status.js";

/**
 * `replicating`: all other nodes are connected replicas of the server. `configured`: all are its replicas, but some are
 * disconnected. `no`: a node is unreachable or not its replica.
 */
export type FailsafeResult = "replicating" | "configured" | "no";

type Peer = Pick<RedisDriver, "status" | "close">;

/** Must stay below the time that the leader allows for fencing after a lease expires. */
const CHECK_TIMEOUT_MS = 200;

export class Failsafe {
  readonly #addr: string;
  readonly #clock: Clock;
  readonly #connect: (addr: string) => Peer;
  /** Opened on first use: with a leader present, replicas are never queried. */
  readonly #peers = new Map<string, Peer>();

  constructor(addr: string, clock: Clock, connect: (addr: string) => Peer) {
    this.#addr = addr;
    this.#clock = clock;
    this.#connect = connect;
  }

  /** @param others The other nodes of the cluster. An empty list disables the failsafe. */
  async check(others: readonly string[], local: ServerStatus): Promise<FailsafeResult> {
    if (others.length === 0) return "no";
    // A hard limit that a process stall does not extend, because fencing waits for this result.
    const timeout = new AbortController();
    const replicas = await Promise.race([
      Promise.all(others.map((addr) => this.#ensurePeer(addr).status())).catch(() => null),
      this.#clock.sleep(CHECK_TIMEOUT_MS, timeout.signal).then(() => null),
    ]);
    timeout.abort();
    const isInSync = (replica: ServerStatus): boolean =>
      replica.isLinkUp && replica.replicationId === local.replicationId;
    if (replicas === null || !replicas.every((each) => isInSync(each) || each.source === this.#addr))
      return "no";
    // A replica in a full sync reports its link as down, but the primary counts it as connected.
    return replicas.every(isInSync) || local.connectedReplicas >= others.length
      ? "replicating"
      : "configured";
  }

  close(): void {
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
  }

  #ensurePeer(addr: string): Peer {
    const peer = this.#peers.get(addr) ?? this.#connect(addr);
    this.#peers.set(addr, peer);
    return peer;
  }
}
