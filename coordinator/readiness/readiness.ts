import { setMaxListeners } from "node:events";

import type { Clock } from "../../common/clock.js";
import type { ClusterConfig } from "../../common/config/model.js";
import type { Replica } from "../log/replica/replica.js";
import { currentPrimary, failoverPolicyOf } from "../state/primary.js";
import { clusterNodes } from "../state/state.js";
import { inspect } from "./inspect.js";
import { failure } from "./item.js";
import type { ReadinessItem } from "./item.js";
import { serverChecks } from "./server-checks.js";

export type ReadinessOptions = {
  readonly replica: Pick<Replica, "state">;
  readonly clock: Clock;
};

export type ReadinessReport = {
  readonly primary: string | null;
  readonly items: readonly ReadinessItem[];
};

/** Checks whether an automatic failover of a Redis cluster would work. Writes nothing to the log. */
export class Readiness {
  readonly #options: ReadinessOptions;
  readonly #closing = new AbortController();

  constructor(options: ReadinessOptions) {
    this.#options = options;
    // Every open connection listens.
    setMaxListeners(0, this.#closing.signal);
  }

  /** Evaluates a Redis cluster now, as if it had `failover: auto`. */
  async check(cluster: ClusterConfig): Promise<ReadinessReport> {
    const { replica, clock } = this.#options;
    const { name, type, checks } = cluster;
    if (type !== "redis") {
      const finding = failure(
        `The cluster has type ${type}: only Redis clusters fail over`,
        "duckctl clusters list",
      );
      return { primary: null, items: [{ ...finding, check: "mode", nodes: [] }] };
    }
    const addrs = clusterNodes(replica.state, name).map(({ addr }) => addr);
    const inspection = await inspect(addrs, { checks, clock, signal: this.#closing.signal });
    const items = serverChecks(cluster, failoverPolicyOf(replica.state, name), inspection);
    return { primary: currentPrimary(replica.state, name)?.node.addr ?? null, items };
  }

  close(): void {
    this.#closing.abort();
  }
}
