import { create } from "@bufbuild/protobuf";
import type { Logger } from "../../../common/logging/logger.js";
import type { CheckConfig } from "../../../common/config/model.js";
import { encodeLease } from "../../../common/wire/lease.js";
import { Fencers } from "../../../agent/fencing/fencers.js";
import type { LeaseResponse } from "../../../common/model/lease.js";
import { LeaseSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { SimulatedRedisConnection } from "./redis-connection.js";
import type { FailoverNetwork } from "./network.js";
import { SimulatedProcess } from "./process.js";
import type { SimulatedRedis } from "./redis.js";

export type SimulatedAgentOptions = {
  readonly network: FailoverNetwork;
  readonly cluster: string;
  readonly checks: readonly CheckConfig[];
  readonly redis: SimulatedRedis;
  readonly servers: ReadonlyMap<string, SimulatedRedis>;
  readonly others: readonly string[];
  readonly logger: Logger;
  /** Sends the agent's lease request to all coordinators. */
  readonly requestLeases: (agent: SimulatedAgent) => void;
  readonly onLease: (agent: SimulatedAgent, response: LeaseResponse, requestedAtWorldMs: number) => void;
};

/** Runs the real fencing code of one server's agent. It can be killed and restarted. */
export class SimulatedAgent {
  readonly id: string;
  readonly redis: SimulatedRedis;
  readonly #options: SimulatedAgentOptions;
  /** The fencing state that the agent persists, which survives a restart. */
  #memories: Fencers["memories"] = new Map();
  process!: SimulatedProcess;
  #fencers!: Fencers;
  #stopping!: AbortController;
  #isRequestScheduled = false;
  /** When the agent last started or resumed. */
  runningSinceMs = 0;

  constructor(options: SimulatedAgentOptions) {
    this.#options = options;
    this.redis = options.redis;
    this.id = `agent-${options.redis.host}`;
    this.start();
  }

  start(): void {
    const { network, cluster, checks, redis, servers, others, logger } = this.#options;
    const process = new SimulatedProcess(network.clock, redis.host);
    this.process = process;
    this.runningSinceMs = network.clock.monotonicMs();
    const fencers = new Fencers({
      clock: process,
      random: network.random,
      logger,
      requestLeases: () => this.#scheduleRequest(process),
      memories: this.#memories,
      onMemoryChange: () => (this.#memories = new Map(fencers.memories)),
      connect: (addr, onLoss) =>
        new SimulatedRedisConnection(network, process, servers.get(addr) as SimulatedRedis, onLoss),
      findProcess: () => ({ activity: () => redis.activity ?? "stuck" }),
    });
    this.#fencers = fencers;
    this.#isRequestScheduled = false;
    this.#stopping = new AbortController();
    const node = { cluster, addr: redis.addr };
    fencers.assign([{ node, epoch: 1, clusterType: "redis", checks, guard: { others } }]);
    void fencers.run(this.#stopping.signal);
  }

  kill(): void {
    this.process.kill();
    this.#stopping.abort();
    this.#fencers.close();
  }

  wake(): void {
    this.runningSinceMs = this.#options.network.clock.monotonicMs();
    this.process.wake();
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
    const agoMs = (this.request()?.askedAtMs ?? 0) - response.askedAtMs;
    const isOurs = response.askedAtMs === 0 || (agoMs >= 0 && agoMs <= nowMs);
    if (isOurs) this.#options.onLease(this, response, this.#options.network.clock.monotonicMs() - agoMs);
    this.#fencers.onLease(create(LeaseSchema, encodeLease(response)));
  }

  #scheduleRequest(process: SimulatedProcess): void {
    if (this.#isRequestScheduled) return;
    this.#isRequestScheduled = true;
    process.after(0, () => {
      this.#isRequestScheduled = false;
      this.#options.requestLeases(this);
    });
  }
}
