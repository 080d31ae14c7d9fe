import { isDeepStrictEqual } from "node:util";
import { create } from "@bufbuild/protobuf";
import type { Logger } from "../../../common/logging/logger.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { decodeLeaseRequest, encodeLease, encodeLeaseRequest } from "../../../modules/redis/wire/lease.js";
import type { FenceChange } from "../../../modules/redis/fencing/fencer-runner.js";
import { Fencers } from "../../../modules/redis/fencing/fencers.js";
import type { LeaseRequest, LeaseResponse } from "../../../common/model/redis/lease.js";
import { LeaseRequestSchema, LeaseSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { SimulatedRedisConnection } from "./redis-connection.js";
import type { FailoverNetwork } from "./network.js";
import { SimulatedProcess } from "./process.js";
import type { SimulatedRedis } from "./redis.js";

export const SAVE_MS = 5;

type Assignment = Parameters<Fencers["assign"]>[0];

export type SimulatedAgentOptions = {
  readonly network: FailoverNetwork;
  readonly cluster: string;
  readonly checks: readonly CheckConfig[];
  readonly redis: SimulatedRedis;
  readonly servers: ReadonlyMap<string, SimulatedRedis>;
  readonly others: readonly string[];
  readonly zone: string;
  readonly logger: Logger;
  /** Sends the agent's lease request to all coordinators. */
  readonly requestLeases: (agent: SimulatedAgent, request: LeaseRequest, isResting: boolean) => void;
  readonly onLease: (agent: SimulatedAgent, response: LeaseResponse, requestedAtWorldMs: number) => void;
};

/** Runs the real fencing code of one server's agent. It can be killed and restarted. */
export class SimulatedAgent {
  readonly id: string;
  readonly redis: SimulatedRedis;
  readonly zone: string;
  readonly #options: SimulatedAgentOptions;
  /** The fencing state that the agent persists, which survives a restart. */
  #memories: Fencers["memories"] = new Map();
  process!: SimulatedProcess;
  #fencers!: Fencers;
  #stopping!: AbortController;
  #isRequestScheduled = false;
  #isResting = false;
  #mode = "auto";
  /** Null while the cluster has its first name and nodes. */
  #assigned: Assignment | null = null;
  #assignedIndex = 0;
  #timeOriginMs = 0;
  /** The number of the current process. */
  boot = 0;
  /** The time that the agent needs to save its state. */
  saveMs = SAVE_MS;
  /** The agent reaches no coordinator, although they reach its server. */
  isDisconnected = false;
  readonly fenceChanges: FenceChange[] = [];

  constructor(options: SimulatedAgentOptions) {
    this.#options = options;
    this.redis = options.redis;
    this.zone = options.zone;
    this.id = `agent-${options.redis.host}`;
    this.start();
  }

  start(): void {
    const { network, redis, servers, logger } = this.#options;
    const process = new SimulatedProcess(network.clock, redis.host);
    this.process = process;
    this.boot++;
    let savedAtMs = 0;
    const fencers: Fencers = new Fencers({
      clock: process,
      random: network.random,
      logger,
      requestLeases: (isResting) => this.#scheduleRequest(process, isResting),
      onFenceChange: (_node, change) => this.fenceChanges.push(change),
      memories: this.#memories,
      onMemoryChange: async () => {
        const memories = new Map(fencers.memories);
        // Saves complete in order.
        savedAtMs = Math.max(savedAtMs + 0.01, process.monotonicMs() + this.saveMs);
        await process.sleep(savedAtMs - process.monotonicMs());
        this.#memories = memories;
      },
      connect: (addr, onLoss) =>
        new SimulatedRedisConnection(network, process, () => servers.get(addr) as SimulatedRedis, onLoss),
      findProcess: (fields) => {
        const server = redis.process;
        if ((fields?.get("run_id") ?? redis.runId) !== redis.runId || server.isDead) return null;
        return {
          activity: () => server.activity ?? "stuck",
          ...(fields && { hasExited: () => server.isDead }),
        };
      },
    });
    this.#fencers = fencers;
    this.#isRequestScheduled = false;
    this.#stopping = new AbortController();
    this.assign();
    void fencers.run(this.#stopping.signal);
  }

  /** The agent fences its server only with `failover: auto`. */
  assign(mode = this.#mode, firstLeaseMs?: number): void {
    if (this.#assigned !== null) return this.process.run(() => this.#fencers.assign(this.#assigned ?? []));
    const { cluster, checks, redis, others } = this.#options;
    const node = {
      node: { cluster, addr: redis.addr },
      epoch: 1,
      clusterType: "redis",
      checks: [...checks],
    } as const;
    this.#mode = mode;
    const guard = { auto: { guard: { others, firstLeaseMs } }, observe: { observedGuard: { others } } }[mode];
    this.process.run(() => this.#fencers.assign([{ ...node, ...guard }]));
  }

  /** Replaces the assignment by that of a newer state. It outlasts restarts. */
  reassign(index: number, nodes: Assignment): void {
    if (index <= this.#assignedIndex) return;
    this.#assignedIndex = index;
    if (isDeepStrictEqual(nodes, this.#assigned)) return;
    this.#assigned = nodes;
    this.#mode = "auto";
    this.assign();
  }

  /** In a new cluster the agent fences nothing until a coordinator tells it to. */
  awaitAssignment(): void {
    this.#memories = new Map();
    this.#mode = "unassigned";
  }

  get isUnassigned(): boolean {
    return this.#mode === "unassigned";
  }

  kill(): void {
    this.process.kill();
    this.#stopping.abort();
    this.#fencers.close();
  }

  wake(): void {
    this.process.wake();
  }

  /** When the agent last started or resumed. */
  get runningSinceMs(): number {
    return this.process.runningSinceMs;
  }

  get state(): string {
    return this.request()?.nodes?.[0]?.state ?? "";
  }

  request(): ReturnType<Fencers["leaseRequest"]> {
    return this.#fencers.leaseRequest();
  }

  /** Handles a lease response from a coordinator. */
  onLeaseResponse(response: LeaseResponse): void {
    const nowMs = this.process.monotonicMs();
    const agoMs = this.#timeOriginMs + nowMs - response.askedAtMs;
    const isOurs = response.askedAtMs === 0 || (agoMs >= 0 && agoMs <= nowMs);
    if (isOurs && this.#mode !== "observe")
      this.#options.onLease(this, response, this.#options.network.clock.monotonicMs() - agoMs);
    this.#fencers.onLease(create(LeaseSchema, encodeLease(response)));
  }

  #scheduleRequest(process: SimulatedProcess, isResting = false): void {
    // The code of a killed process may still settle a promise, and must not block the requests of the next one.
    if (process.isDead) return;
    this.#isResting = isResting && (this.#isResting || !this.#isRequestScheduled);
    if (this.#isRequestScheduled) return;
    this.#isRequestScheduled = true;
    process.after(0, () => {
      this.#isRequestScheduled = false;
      const request = this.request();
      if (request === null || this.isDisconnected) return;
      this.#timeOriginMs = (request.askedAtMs ?? 0) - process.monotonicMs();
      this.#options.requestLeases(
        this,
        decodeLeaseRequest(create(LeaseRequestSchema, encodeLeaseRequest(request))),
        this.#isResting,
      );
    });
  }
}
