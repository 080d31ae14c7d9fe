import { isDeepStrictEqual } from "node:util";
import type { ScheduledNode } from "../../../common/model/assignment.js";
import type { Clock } from "../../../common/async/clock.js";
import { Wakeup } from "../../../common/async/wakeup.js";
import type { Logger } from "../../../common/logging/logger.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { GuardedNode, LeaseRequest } from "../../../common/model/redis/lease.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../common/model/node.js";
import type { Random } from "../../../common/async/random.js";
import { decodeLease } from "../wire/lease.js";
import type { Lease } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { RedisDriver } from "../client/driver.js";
import { Beat } from "./beat.js";
import { Failsafe } from "./failsafe.js";
import { FencerRunner } from "./fencer-runner.js";
import type { FenceChange } from "./fencer-runner.js";
import { DryRunRedis, LocalRedis } from "./local-redis.js";
import type { LocalRedisOptions } from "./local-redis.js";
import type { FencingMemoryStore } from "./memory.js";
import { RequestPacer } from "./request-pacer.js";
import { UpstreamWatch } from "./upstream-watch.js";
import { groupBy } from "../../../common/group-by.js";
import type { FencingMemory } from "../../../agent/state-store.js";

export type FencersOptions = Pick<LocalRedisOptions, "connect" | "findProcess"> & {
  readonly clock: Clock;
  /** When the agent started. The leader counts as silent since then. Default: now. */
  readonly startedMs?: number;
  readonly random: Random;
  readonly logger: Logger;
  /** Sends a lease request to all coordinators as soon as possible. Only the leader needs every one of a rest. */
  readonly requestLeases: (isResting: boolean) => void;
  readonly memories: ReadonlyMap<NodeKey, FencingMemory>;
  /** Saves `Fencers.memories`. Resolves when they are durable, or to false if the write has failed. */
  readonly onMemoryChange: () => Promise<unknown> | void;
  readonly onFenceChange?: (node: NodeRef, change: FenceChange, isObserved: boolean) => void;
};

/** The upper bound of the random time origin, far longer than any process runs. */
const TIME_ORIGIN_MAX_MS = 2 ** 40;
/** How many unassigned servers keep their `FencingMemory`, because they may be assigned again. */
const FORMER_SERVERS_MAX = 100;

type FencerEntry = {
  /** The current assignment, whose cluster, epoch and checks can change. */
  node: ScheduledNode;
  key: NodeKey;
  readonly fencer: FencerRunner;
  readonly stopping: AbortController;
};

/** Runs one `FencerRunner` for each local Redis of a cluster with `failover: auto` or `observe`, and renews their leases. */
export class Fencers {
  readonly #options: FencersOptions;
  readonly #beat: Beat;
  readonly #pacer: RequestPacer;
  readonly #requestLeases = (): void => this.#pacer.request(this.#entries.size);
  readonly #entries = new Map<NodeKey, FencerEntry>();
  /** The nodes that another agent with this ID fences. */
  readonly #ceded = new Set<NodeKey>();
  readonly #memories: Map<NodeKey, FencingMemory>;
  /** A random origin for request times, so that a late response to the agent's previous process is not accepted. */
  readonly #timeOriginMs: number;
  /** The memories as they are on disk. */
  #saved: ReadonlyMap<NodeKey, FencingMemory>;
  /** The servers whose memory on disk may have a resumable fence, also through a save that is still running. */
  readonly #savedFences = new Set<NodeKey>();
  #saveRetryAtMs = Infinity;
  /** Resumes `#renew`, which sets no timer while there is no lease to renew and no save to retry. */
  readonly #work = new Wakeup();
  #leaderRespondedMs: number;
  #directResponseMs: number;
  #assigned: ReadonlyMap<NodeKey, ScheduledNode> = new Map();
  #objections: Lease["objections"] = {};
  /** The processes that are about to stop. */
  readonly #stops = new Map<NodeKey, { readonly runId: string; readonly untilMs: number }>();

  constructor(options: FencersOptions) {
    this.#options = options;
    this.#beat = new Beat(options.clock);
    this.#pacer = new RequestPacer(options.clock, options.requestLeases);
    this.#memories = new Map(options.memories);
    this.#saved = new Map(options.memories);
    for (const [key, memory] of this.#saved) if (hasResumableFence(memory)) this.#savedFences.add(key);
    this.#leaderRespondedMs = options.startedMs ?? options.clock.monotonicMs();
    this.#directResponseMs = this.#leaderRespondedMs;
    this.#timeOriginMs = 1 + Math.floor(options.random() * TIME_ORIGIN_MAX_MS);
  }

  get memories(): ReadonlyMap<NodeKey, FencingMemory> {
    return this.#memories;
  }

  assign(nodes: readonly ScheduledNode[]): void {
    const wanted = new Map(
      nodes.flatMap((node) =>
        (node.guard ?? node.observedGuard) === undefined ? [] : [[nodeKey(node.node), node]],
      ),
    );
    for (const key of this.#ceded) wanted.delete(key);
    this.#assigned = wanted;
    for (const [key, entry] of new Map(this.#entries)) this.#reassign(key, entry);
    for (const [key, node] of wanted) {
      const { fencer } = this.#entries.get(key) ?? this.#start(node);
      const guard = node.guard ?? node.observedGuard;
      fencer.handle({ kind: "assigned", others: guard?.peers ?? guard?.others ?? [] });
    }
    // A restart at a time without automatic failover is no reason for a fence when that is turned on again.
    for (const key of nodes.map(({ node }) => nodeKey(node)))
      if (!wanted.has(key) && (this.#memories.get(key)?.runId ?? "") !== "")
        this.#remember(key, { runId: "" });
    const former = [...this.#memories.keys()].filter((key) => !this.#entries.has(key));
    for (const key of former.slice(0, -FORMER_SERVERS_MAX)) this.#memories.delete(key);
  }

  get isStandby(): boolean {
    return this.#ceded.size > 0;
  }

  /**
   * Leaves the servers with these run IDs to another agent, also across their restarts. A rejected duplicate gets no
   * leases, so it would fence every new primary.
   */
  standBy(runIds: readonly string[]): void {
    for (const [key, { node, fencer, stopping }] of this.#entries) {
      if (!runIds.includes(fencer.runId)) continue;
      stopping.abort();
      this.#entries.delete(key);
      this.#ceded.add(key);
      // The run ID and lease terms would be outdated when fencing resumes.
      this.#memories.delete(key);
      void this.#save();
      this.#options.logger.warn("guard.standby", {
        addr: node.node.addr,
        message: "Another agent with the same ID fences this server",
      });
    }
  }

  /** Ends `standBy`, because a coordinator has accepted this agent. */
  resume(nodes: readonly ScheduledNode[]): void {
    if (!this.isStandby) return;
    this.#ceded.clear();
    this.assign(nodes);
  }

  reports(): readonly GuardedNode[] {
    return Array.from(this.#entries.values(), ({ node: { node }, fencer }) => {
      const report = { node, ...fencer.report() };
      return this.#stops.size > 0 && this.isStopping(node) ? { ...report, isStopping: true } : report;
    });
  }

  /** Reports the node's current process as stopping in every lease request, so that a new leader knows it too. */
  announceStop(node: NodeRef, durationMs: number): void {
    const runId = this.#entries.get(nodeKey(node))?.fencer.runId;
    if (runId === undefined) return;
    this.#stops.set(nodeKey(node), { runId, untilMs: this.#options.clock.monotonicMs() + durationMs });
    this.#requestLeases();
  }

  isStopping(node: NodeRef): boolean {
    const stop = this.#stops.get(nodeKey(node));
    if (stop === undefined || this.#options.clock.monotonicMs() >= stop.untilMs) return false;
    return stop.runId === this.#entries.get(nodeKey(node))?.fencer.runId;
  }

  /** Why the leader would not promote this replica now. Null if it would, or if there is no leader. */
  objectionTo(node: NodeRef): string | null {
    return this.#hasLeader ? (this.#objections[nodeKey(node)] ?? null) : null;
  }

  /** Builds the lease request for all local servers, or returns null if there are none. */
  leaseRequest(): LeaseRequest | null {
    if (this.#entries.size === 0) return null;
    const nowMs = this.#options.clock.monotonicMs();
    const needsRelay = nowMs - this.#directResponseMs >= this.#beat.lateMs;
    return { askedAtMs: this.#timeOriginMs + nowMs, nodes: this.reports(), needsRelay };
  }

  /** @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
  onLease(message: Lease): void {
    const { refused, ...lease } = decodeLease(message);
    const nowMs = this.#options.clock.monotonicMs();
    const askedMs = lease.askedAtMs === 0 ? null : lease.askedAtMs - this.#timeOriginMs;
    if (askedMs !== null && (askedMs < 0 || askedMs > nowMs)) return;
    this.#leaderRespondedMs = nowMs;
    if (!lease.isRelayed) this.#directResponseMs = nowMs;
    if (askedMs !== null) this.#objections = lease.objections;
    if (askedMs !== null) this.#beat.shortestLeaseMs = lease.shortestLeaseMs;
    this.#beat.allowRest(lease.mayRest && !lease.isRelayed);
    const livingRunIds = new Set(lease.livingRunIds);
    for (const { fencer } of this.#entries.values()) fencer.onLiving(livingRunIds);
    const byCluster = groupBy(this.#entries.values(), ({ node }) => node.node.cluster);
    const fencersOf = ({ cluster, addr }: NodeRef): readonly FencerRunner[] =>
      sameProcessAs(addr, byCluster.get(cluster) ?? []);
    for (const { node, ...terms } of lease.terms)
      for (const fencer of fencersOf(node)) fencer.handle({ kind: "granted", askedMs, terms });
    const refusedFencers = new Set(refused.map((node) => this.#entries.get(nodeKey(node))?.fencer));
    for (const fencers of refused.map(fencersOf)) {
      // The leader always refuses the second address of a primary.
      if (askedMs !== null && !fencers.every((fencer) => refusedFencers.has(fencer))) continue;
      for (const fencer of fencers) fencer.handle({ kind: "refused", askedMs });
    }
    // The leader waits for the next request as the acknowledgement of an unsolicited message.
    if (lease.askedAtMs === 0) this.#requestLeases();
  }

  /**
   * Renews leases until `signal` aborts, and then while a server is exiting. Keep the streams open until it resolves.
   * `onExit` is awaited for each server that has exited.
   */
  async run(signal: AbortSignal, onExit?: (node: ScheduledNode) => Promise<void>): Promise<void> {
    await this.#renew(signal);
    const exited = new AbortController();
    void this.#renew(exited.signal);
    await Promise.all(
      [...this.#entries.values()].map(async ({ node, fencer }) => {
        if (await fencer.awaitExit()) await onExit?.(node);
      }),
    );
    exited.abort();
  }

  /** Stops all fencers. Do not call `assign` afterwards. */
  close(): void {
    for (const { stopping } of this.#entries.values()) stopping.abort();
  }

  /** A fencer lasts as long as its server is assigned in the same mode, because a stalled server cannot be examined again. */
  #reassign(key: NodeKey, entry: FencerEntry): void {
    const { node, fencer, stopping } = entry;
    const nextKey = this.#assigned.has(key) ? key : (this.#renamedKey(node) ?? key);
    const next = this.#assigned.get(nextKey);
    const isSameMode = next !== undefined && (next.guard === undefined) === (node.guard === undefined);
    // After a rename, the server is the same process, with the same permit and the same primary.
    if (nextKey !== key) this.#memories.set(nextKey, this.#memoryOf(key));
    // Roles may change while the server is not fenced, and its terms would be outdated when it is assigned again.
    for (const each of new Set([key, nextKey]))
      if (each !== nextKey || !isSameMode)
        this.#remember(each, { terms: undefined, isOnThisHost: undefined });
    if (hasResumableFence(this.#memories.get(nextKey))) this.#savedFences.add(nextKey);
    this.#entries.delete(key);
    if (!isSameMode) return stopping.abort();
    entry.node = next;
    entry.key = nextKey;
    this.#entries.set(nextKey, entry);
    if (!isDeepStrictEqual(next.checks, node.checks)) fencer.reconfigure(next.checks);
    if (nextKey !== key) this.#requestLeases();
  }

  /** The new key of a server that is now assigned in another cluster. */
  #renamedKey({ node: { addr } }: ScheduledNode): NodeKey | undefined {
    return [...this.#assigned].find(([key, { node }]) => node.addr === addr && !this.#entries.has(key))?.[0];
  }

  get #hasLeader(): boolean {
    return this.#options.clock.monotonicMs() - this.#leaderRespondedMs < TIMING.absentMs;
  }

  async #renew(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    while (!signal.aborted) {
      if (this.#entries.size > 0) this.#pacer.sendNow(this.#beat.isResting);
      if (clock.monotonicMs() >= this.#saveRetryAtMs) void this.#save();
      if (this.#entries.size === 0 && this.#saveRetryAtMs === Infinity) await this.#work.wait(signal);
      await clock.sleep(this.#beat.nextAtMs - clock.monotonicMs(), signal);
      // The request follows the beat, so that it carries the servers' replies, even if they are read late.
      if (!signal.aborted)
        await new Promise<void>((resolve) => void clock.deadline(TIMING.instantMs, resolve));
    }
  }

  #start(node: ScheduledNode): FencerEntry {
    const { clock, logger, connect, findProcess } = this.#options;
    const { addr } = node.node;
    const isObserved = node.guard === undefined;
    const assigned = { node, key: nodeKey(node.node), stopping: new AbortController() };
    const memory = this.#memoryStoreFor(() => assigned.key);
    const driverFor = (peer: string, onLoss = (): void => undefined): RedisDriver =>
      new RedisDriver({
        addr: peer,
        checks: assigned.node.checks,
        clock,
        connect,
        onLoss,
        timeoutMs: TIMING.commandMs,
        routes: () => ({ [addr]: addr, ...assigned.node.guard?.routes }),
        isDryRun: isObserved,
      });
    const upstream: UpstreamWatch = new UpstreamWatch({
      memory,
      connect: driverFor,
      clock,
      beat: this.#beat,
      detach: (primary, options) => fencer.detachFrom(primary, options),
      onReturn: (primary) => {
        // A leader reconfigures replicas itself, and may rely on one staying detached.
        if (!this.#hasLeader) void fencer.reattachTo(primary);
      },
    });
    const fencer: FencerRunner = new FencerRunner({
      addr,
      clock,
      beat: this.#beat,
      logger,
      memory,
      isObserved,
      redis: new (isObserved ? DryRunRedis : LocalRedis)({
        addr,
        checks: node.checks,
        clock,
        connect,
        findProcess,
        memory,
        onLoss: () => fencer.wake(),
      }),
      upstream,
      failsafe: new Failsafe(clock, driverFor),
      serverCount: () => this.#entries.size,
      onChange: this.#requestLeases,
      firstLeaseMs: node.guard?.firstLeaseMs,
      onFenceChange: (change) => this.#options.onFenceChange?.(assigned.node.node, change, isObserved),
    });
    const entry = Object.assign(assigned, { fencer });
    this.#entries.set(nodeKey(node.node), entry);
    this.#work.wake();
    void fencer.run(entry.stopping.signal);
    this.#requestLeases();
    return entry;
  }

  #memoryStoreFor(key: () => NodeKey): FencingMemoryStore {
    return {
      read: () => this.#memoryOf(key()),
      update: (change) => this.#remember(key(), change),
      mayHaveSavedFence: () => this.#savedFences.has(key()),
      savedTermsId: () => {
        const id = this.#memoryOf(key()).terms?.id ?? "";
        return id === this.#saved.get(key())?.terms?.id ? id : "";
      },
    };
  }

  #memoryOf(key: NodeKey): FencingMemory {
    return this.#memories.get(key) ?? { runId: "" };
  }

  #remember(key: NodeKey, change: Partial<FencingMemory>): void {
    this.#memories.set(key, { ...this.#memoryOf(key), ...change });
    if (hasResumableFence(this.#memoryOf(key))) this.#savedFences.add(key);
    void this.#save();
  }

  async #save(): Promise<void> {
    const { clock, onMemoryChange } = this.#options;
    const memories = new Map(this.#memories);
    this.#saveRetryAtMs = Infinity;
    if ((await onMemoryChange()) === false) {
      this.#saveRetryAtMs = clock.monotonicMs() + TIMING.restartMs;
      this.#work.wake();
      return;
    }
    this.#saved = memories;
    for (const key of this.#savedFences) {
      const memory = memories.get(key);
      if (memory === this.#memories.get(key) && !hasResumableFence(memory)) this.#savedFences.delete(key);
    }
    this.#requestLeases();
  }
}

function hasResumableFence(memory: FencingMemory | undefined): boolean {
  return memory?.terms?.resumableId !== undefined;
}

/** The fencer of a cluster's node, and those of its other nodes that are the same process under another address. */
function sameProcessAs(addr: string, cluster: readonly FencerEntry[]): readonly FencerRunner[] {
  const own = cluster.find(({ node }) => node.node.addr === addr)?.fencer;
  if (own === undefined || own.runId === "") return own === undefined ? [] : [own];
  return cluster.map(({ fencer }) => fencer).filter(({ runId }) => runId === own.runId);
}
