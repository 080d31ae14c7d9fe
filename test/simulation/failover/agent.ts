import { create } from "@bufbuild/protobuf";
import type { Logger } from "../../../common/logger.js";
import type { CheckConfig } from "../../../common/config/model.js";
import { encodeLease } from "../../../common/wire/lease.js";
import { Fencers } from "../../../agent/fencing/fencers.js";
import type { LeaseResponse } from "../../../common/model/lease.js";
import { LeaseSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { SimulatedLine } from "./line.js";
import type { Network } from "./network.js";
import { Process } from "./process.js";
import type { SimulatedRedis } from "./redis.js";

export type AgentOptions = {
  readonly network: Network;
  readonly cluster: string;
  readonly checks: readonly CheckConfig[];
  readonly redis: SimulatedRedis;
  readonly servers: ReadonlyMap<string, SimulatedRedis>;
  readonly others: readonly string[];
  readonly logger: Logger;
  /** Has all coordinators asked for a lease. */
  readonly ask: (agent: SimulatedAgent) => void;
  readonly onLease: (agent: SimulatedAgent, word: LeaseResponse, askedTrueMs: number) => void;
};

/** The real fencing code of one server's agent, which can be killed and started again. */
export class SimulatedAgent {
  readonly id: string;
  readonly redis: SimulatedRedis;
  readonly #options: AgentOptions;
  /** On its disk. */
  #memories: Fencers["memories"] = new Map();
  process!: Process;
  #fencers!: Fencers;
  #stopping!: AbortController;
  #isDue = false;
  /** Since when it looks after its server. */
  thereSinceMs = 0;

  constructor(options: AgentOptions) {
    this.#options = options;
    this.redis = options.redis;
    this.id = `agent-${options.redis.host}`;
    this.start();
  }

  start(): void {
    const { network, cluster, checks, redis, servers, others, logger } = this.#options;
    const process = new Process(network.clock, redis.host);
    this.process = process;
    this.thereSinceMs = network.clock.monotonicMs();
    const fencers = new Fencers({
      clock: process,
      random: network.random,
      logger,
      requestLeases: () => this.#ask(process),
      memories: this.#memories,
      onMemoryChange: () => (this.#memories = new Map(fencers.memories)),
      connect: (addr, onLoss) =>
        new SimulatedLine(network, process, servers.get(addr) as SimulatedRedis, onLoss),
      findProcess: () => ({ activity: () => redis.activity ?? "stuck" }),
    });
    this.#fencers = fencers;
    this.#isDue = false;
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
    this.thereSinceMs = this.#options.network.clock.monotonicMs();
    this.process.wake();
  }

  get state(): string {
    return this.request()?.nodes?.[0]?.state ?? "";
  }

  request(): ReturnType<Fencers["request"]> {
    return this.#fencers.request();
  }

  /** A word of a coordinator has arrived. */
  hear(word: LeaseResponse): void {
    const nowMs = this.process.monotonicMs();
    const agoMs = (this.request()?.askedAtMs ?? 0) - word.askedAtMs;
    const isOurs = word.askedAtMs === 0 || (agoMs >= 0 && agoMs <= nowMs);
    if (isOurs) this.#options.onLease(this, word, this.#options.network.clock.monotonicMs() - agoMs);
    this.#fencers.onLease(create(LeaseSchema, encodeLease(word)));
  }

  #ask(process: Process): void {
    if (this.#isDue) return;
    this.#isDue = true;
    process.after(0, () => {
      this.#isDue = false;
      this.#options.ask(this);
    });
  }
}
