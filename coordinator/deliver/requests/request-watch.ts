import type { Clock } from "../../../common/async/clock.js";
import { untilRoundMs } from "../../../common/async/repeat.js";
import { parseAlgorithm } from "../../../common/config/proxies/algorithm.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { Replica } from "../../replica/replica.js";
import { allows } from "../../state/features.js";
import type { BalancerSyncStatus, ProxySyncStatus } from "../sync-status.js";
import { RequestHistory } from "./request-history.js";
import type { ProxyReading } from "./request-history.js";
import { RequestPlanner } from "./request-planner.js";
import { countsRequests, serverLookupOf } from "./server-lookup.js";
import type { ServerLookup } from "./server-lookup.js";

type WatchOptions = {
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly isLeader: () => boolean;
  readonly balancers: () => readonly (Pick<BalancerSyncStatus, "name"> & {
    readonly proxies: readonly Pick<ProxySyncStatus, "target" | "health">[];
  })[];
  /** Its wall time must be the log's. */
  readonly clock: Clock;
  readonly logger: Logger;
};

const STEP_MS = 500;
/** A round visits every agent and every node with traffic. Each this many add a step to the pause. */
const VISITS_PER_STEP = 2_000;
const STEPS_MAX = 8;

/**
 * Collects the proxies' request counters, and on the leader commits what follows from them. A follower collects too,
 * because the fault that makes it the leader may also have hit a node.
 */
export class RequestWatch {
  readonly #options: WatchOptions;
  readonly #history = new RequestHistory();
  readonly #lookups = new WeakMap<
    BalancerConfig,
    { readonly index: number; readonly nodeOf: ServerLookup }
  >();
  #planner: RequestPlanner | null = null;
  #isCommitting = false;
  #cancel: () => void;

  constructor(options: WatchOptions) {
    this.#options = options;
    this.#cancel = this.#schedule();
  }

  close(): void {
    this.#cancel();
  }

  #schedule(): () => void {
    const { clock, replica, logger } = this.#options;
    const { size } = this.#history;
    const steps = (size === 0 ? 2 : 1) + Math.floor((size + replica.state.agents.size) / VISITS_PER_STEP);
    return clock.after(untilRoundMs(clock, Math.min(STEPS_MAX, steps) * STEP_MS), () => {
      this.#run().catch((thrown: unknown) =>
        logger.warn("requests.not_recorded", { error: messageOf(thrown) }),
      );
      this.#cancel = this.#schedule();
    });
  }

  async #run(): Promise<void> {
    const { replica, clock, isLeader } = this.#options;
    if (!allows(replica.state, "requestEvidence")) return;
    const nowMs = clock.wallMs();
    this.#history.record(this.#readings(), nowMs);
    this.#planner = isLeader() ? (this.#planner ?? new RequestPlanner(this.#history, nowMs)) : null;
    if (this.#planner === null || this.#isCommitting) return;
    const commands = this.#planner.plan(replica.state, nowMs);
    this.#isCommitting = true;
    try {
      await Promise.all(commands.map((command) => replica.propose(command, "leader")));
    } finally {
      this.#isCommitting = false;
    }
  }

  #readings(): readonly ProxyReading[] {
    const { state } = this.#options.replica;
    const counting = Object.values(state.config.value.balancers).filter((balancer) =>
      balancer.clusters.some((cluster) => countsRequests(state, balancer, cluster)),
    );
    if (counting.length === 0) return [];
    const proxiesOf = new Map(this.#options.balancers().map(({ name, proxies }) => [name, proxies]));
    return counting.flatMap((balancer) => {
      // HAProxy reports its algorithm, which the user's own lines may set.
      const isHashed = balancer.type === "envoy" && parseAlgorithm(balancer.algorithm)?.kind === "hash";
      const nodeOf: ServerLookup = (server) => this.#lookupOf(balancer)(server);
      return (proxiesOf.get(balancer.name) ?? []).flatMap(({ target, health }) =>
        health?.requests === undefined
          ? []
          : { proxy: `${balancer.name}@${target}`, counters: health.requests, nodeOf, isHashed },
      );
    });
  }

  #lookupOf(balancer: BalancerConfig): ServerLookup {
    const { state } = this.#options.replica;
    const cached = this.#lookups.get(balancer);
    if (cached?.index === state.index) return cached.nodeOf;
    const nodeOf = serverLookupOf(state, balancer);
    this.#lookups.set(balancer, { index: state.index, nodeOf });
    return nodeOf;
  }
}
