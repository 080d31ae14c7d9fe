import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ScheduledNode } from "../../checks/schedule.js";
import type { Clock } from "../../common/async/clock.js";
import type { Logger } from "../../common/logging/logger.js";
import { RENEW_EVERY_MS } from "../../common/model/lease.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey } from "../../common/model/node.js";
import type { Random } from "../../common/async/random.js";
import { encodeFencingReport } from "../../common/wire/lease.js";
import { fromDuration, fromNodeRef } from "../../common/wire/values.js";
import type { Lease, LeaseRequestSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { RedisDriver } from "../../redis/driver.js";
import { Failsafe } from "./failsafe.js";
import { Fencer } from "./fencer.js";
import { LocalRedis } from "./local-redis.js";
import type { LocalRedisOptions } from "./local-redis.js";
import type { FencingMemory, FencingMemoryStore } from "./memory.js";
import { UpstreamWatch } from "./upstream-watch.js";

export type FencersOptions = Pick<LocalRedisOptions, "connect" | "findProcess"> & {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Sends a lease request to all coordinators as soon as possible. */
  readonly requestLeases: () => void;
  readonly memories: ReadonlyMap<NodeKey, FencingMemory>;
  readonly onMemoryChange: () => void;
};

/** The upper bound of the random time origin, far longer than any process runs. */
const TIME_ORIGIN_MAX_MS = 2 ** 40;
/** How many unassigned servers keep their `FencingMemory`, because they may be assigned again. */
const FORMER_SERVERS_MAX = 100;
const PEER_TIMEOUT_MS = 2_000;

type FencerEntry = {
  readonly node: ScheduledNode;
  readonly fencer: Fencer;
  readonly stopping: AbortController;
};

/** Runs one `Fencer` for each local Redis of a cluster with automatic failover, and renews their leases. */
export class Fencers {
  readonly #options: FencersOptions;
  readonly #entries = new Map<NodeKey, FencerEntry>();
  readonly #memories: Map<NodeKey, FencingMemory>;
  /** A random origin for request times, so that a late response to the agent's previous process is not accepted. */
  readonly #timeOriginMs: number;

  constructor(options: FencersOptions) {
    this.#options = options;
    this.#memories = new Map(options.memories);
    this.#timeOriginMs = 1 + Math.floor(options.random() * TIME_ORIGIN_MAX_MS);
  }

  get memories(): ReadonlyMap<NodeKey, FencingMemory> {
    return this.#memories;
  }

  assign(nodes: readonly ScheduledNode[]): void {
    const wanted = new Map(
      nodes.flatMap((node) => (node.guard === undefined ? [] : [[nodeKey(node.node), node]])),
    );
    for (const [key, { node, stopping }] of this.#entries) {
      const next = wanted.get(key);
      if (next?.epoch === node.epoch && next.checks === node.checks) continue;
      stopping.abort();
      this.#entries.delete(key);
    }
    for (const [key, node] of wanted) {
      const { fencer } = this.#entries.get(key) ?? this.#start(key, node);
      fencer.others = node.guard?.peers ?? node.guard?.others ?? [];
    }
    const former = [...this.#memories.keys()].filter((key) => !this.#entries.has(key));
    for (const key of former.slice(0, -FORMER_SERVERS_MAX)) this.#memories.delete(key);
  }

  /** Builds the lease request for all local servers, or returns null if there are none. */
  leaseRequest(): MessageInitShape<typeof LeaseRequestSchema> | null {
    if (this.#entries.size === 0) return null;
    return {
      askedAtMs: this.#timeOriginMs + this.#options.clock.monotonicMs(),
      nodes: [...this.#entries.values()].map(({ node, fencer }) =>
        encodeFencingReport(node.node, fencer.report()),
      ),
    };
  }

  /** @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
  onLease(lease: Lease): void {
    const durationMs = fromDuration(lease.durationMs, "the lease duration");
    const askedAtMs = lease.askedAtMs === 0 ? 0 : lease.askedAtMs - this.#timeOriginMs;
    if (askedAtMs < 0 || askedAtMs > this.#options.clock.monotonicMs()) return;
    for (const node of lease.granted)
      this.#entries.get(nodeKey(fromNodeRef(node)))?.fencer.onLeaseGranted(askedAtMs, durationMs);
    for (const node of lease.refused) this.#entries.get(nodeKey(fromNodeRef(node)))?.fencer.onLeaseRefused();
    // The leader waits for the next request as the acknowledgement of an unsolicited message.
    if (lease.askedAtMs === 0) this.#options.requestLeases();
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, requestLeases } = this.#options;
    while (!signal.aborted) {
      if (this.#entries.size > 0) requestLeases();
      await clock.sleep(RENEW_EVERY_MS, signal);
    }
  }

  /** Stops all fencers. Do not call `assign` afterwards. */
  close(): void {
    for (const { stopping } of this.#entries.values()) stopping.abort();
  }

  #start(key: NodeKey, node: ScheduledNode): FencerEntry {
    const { clock, logger, requestLeases, connect, findProcess } = this.#options;
    const { addr } = node.node;
    const { checks } = node;
    const memory = this.#memoryStoreFor(key);
    const driverFor = (peer: string, onLoss = (): void => undefined): RedisDriver =>
      new RedisDriver({ addr: peer, checks, clock, connect, onLoss, timeoutMs: PEER_TIMEOUT_MS });
    const fencer: Fencer = new Fencer({
      addr,
      clock,
      logger,
      memory,
      redis: new LocalRedis({
        addr,
        checks,
        clock,
        connect,
        findProcess,
        memory,
        onLoss: () => fencer.wake(),
      }),
      upstream: new UpstreamWatch({
        memory,
        connect: driverFor,
        onUnsafe: (primary) => void fencer.detachFrom(primary),
      }),
      failsafe: new Failsafe(addr, clock, driverFor),
      onChange: requestLeases,
    });
    const entry = { node, fencer, stopping: new AbortController() };
    this.#entries.set(key, entry);
    void fencer.run(entry.stopping.signal);
    requestLeases();
    return entry;
  }

  #memoryStoreFor(key: NodeKey): FencingMemoryStore {
    const read = (): FencingMemory => this.#memories.get(key) ?? { runId: "" };
    return {
      read,
      update: (change) => {
        this.#memories.set(key, { ...read(), ...change });
        this.#options.onMemoryChange();
      },
    };
  }
}
