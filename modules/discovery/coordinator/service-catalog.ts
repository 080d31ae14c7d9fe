import type { Clock } from "../../../common/async/clock.js";
import { Listeners } from "../../../common/async/listeners.js";
import type { Environment } from "../../../common/config/yaml/expand.js";
import { secretValuesOf } from "../../../common/config/secrets/variables.js";
import { reuseUnchanged } from "../../../common/model/discovery/catalog.js";
import type { Catalog, CatalogCluster } from "../../../common/model/discovery/catalog.js";
import { NO_SERVICES } from "../../../common/model/discovery/services.js";
import type { ServiceNodes, Services } from "../../../common/model/discovery/services.js";
import { isSameNodes } from "../wire/services.js";
import { clustersToRender } from "../../../coordinator/replica/replica.js";
import type { ReplicatedLog } from "../../../coordinator/log/replicated-log.js";
import type { AppliedEntry, Replica } from "../../../coordinator/replica/replica.js";
import { clusterNodes } from "../../../coordinator/state/state.js";
import { catalogClusterOf } from "./catalog-nodes.js";
import { serviceNodesOf } from "./service-nodes.js";

type Options = {
  readonly replica: Pick<Replica, "state" | "onApplied" | "onReplaced">;
  readonly log: Pick<ReplicatedLog, "onLeadership">;
  /** This coordinator's network identity: processes with the same identity share a loopback interface. */
  readonly networkIdentity: string;
  readonly clock: Clock;
  readonly env: Environment;
};

/** How often clusters without any verdict are recomputed, because their grace period ends without an event. */
const GRACE_POLL_MS = 1_000;

/** The services and the catalog, for the agents' service discovery. Computed lazily, per cluster. */
export class ServiceCatalog {
  readonly #options: Options;
  readonly #listeners = new Listeners();
  readonly onChange = this.#listeners.add;
  readonly #subscriptions: readonly (() => void)[];
  #services: Services = NO_SERVICES;
  /** Clusters that the next `current()` recomputes. */
  #stale: Set<string> | "all" = "all";
  /** Null until an agent wants it. */
  #catalog: Catalog | null = null;
  /** Clusters that `current()` has recomputed or removed since the last `catalog()`. */
  readonly #staleInCatalog = new Set<string>();
  /** Clusters in the grace period for their first verdict. */
  readonly #waiting = new Set<string>();
  #cancelPoll: (() => void) | null = null;
  /** Network identities by agent ID. A node with a loopback address is reachable only from that network. */
  #networks = new Map<string, string | undefined>();

  constructor(options: Options) {
    this.#options = options;
    const { replica, log } = options;
    this.#loadAgentNetworks();
    this.#subscriptions = [
      replica.onApplied((applied) => this.#invalidate(this.#touchedBy(applied))),
      replica.onReplaced(() => {
        this.#loadAgentNetworks();
        this.#invalidate("all");
      }),
      log.onLeadership(() => this.#listeners.notify()),
    ];
  }

  current(): Services {
    if (this.#stale === "all" || this.#stale.size > 0) this.#recompute(this.#stale);
    return this.#services;
  }

  catalog(): Catalog {
    const services = this.current();
    if (this.#catalog !== null && this.#staleInCatalog.size === 0) return this.#catalog;
    const { replica, networkIdentity } = this.#options;
    const { state } = replica;
    const secretValues = secretValuesOf(state.config, this.#options.env);
    const catalog = new Map<string, CatalogCluster>();
    for (const cluster of Object.values(state.config.value.clusters)) {
      const { name } = cluster;
      const known = this.#staleInCatalog.has(name) ? undefined : this.#catalog?.get(name);
      const serving = services.get(name) ?? new Map();
      catalog.set(
        name,
        known ??
          catalogClusterOf(cluster, clusterNodes(state, name), serving, {
            state,
            networkIdentity,
            secretValues,
          }),
      );
    }
    this.#staleInCatalog.clear();
    this.#catalog = reuseUnchanged(this.#catalog, catalog);
    return this.#catalog;
  }

  close(): void {
    this.#cancelPoll?.();
    for (const unsubscribe of this.#subscriptions) unsubscribe();
  }

  #recompute(stale: ReadonlySet<string> | "all"): void {
    const { replica, clock, networkIdentity } = this.#options;
    const { state } = replica;
    const context = { state, networkIdentity, nowMs: clock.wallMs() };
    const services = new Map<string, ServiceNodes>();
    for (const cluster of Object.values(state.config.value.clusters)) {
      const { name } = cluster;
      const before = this.#services.get(name);
      if (before !== undefined && stale !== "all" && !stale.has(name)) {
        services.set(name, before);
        continue;
      }
      const { nodes, isWaiting } = serviceNodesOf(cluster, clusterNodes(state, name), context);
      services.set(name, before !== undefined && isSameNodes(before, nodes) ? before : nodes);
      if (isWaiting) this.#waiting.add(name);
      else this.#waiting.delete(name);
    }
    if (this.#catalog !== null)
      for (const name of stale === "all" ? [...this.#catalog.keys(), ...services.keys()] : stale)
        this.#staleInCatalog.add(name);
    this.#stale = new Set();
    const isSame = [...services].every(([name, nodes]) => this.#services.get(name) === nodes);
    if (!isSame || services.size !== this.#services.size) this.#services = services;
    if (this.#waiting.size > 0) this.#schedulePoll();
  }

  #schedulePoll(): void {
    this.#cancelPoll ??= this.#options.clock.after(GRACE_POLL_MS, () => {
      this.#cancelPoll = null;
      this.#invalidate(this.#waiting);
    });
  }

  #touchedBy(applied: AppliedEntry): ReadonlySet<string> | "all" {
    const { command } = applied;
    if (command?.type === "setMember") return "all";
    if (command?.type !== "agentFound") return clustersToRender(applied);
    const { id, networkIdentity } = command.agent;
    const hasMoved = this.#networks.has(id) && this.#networks.get(id) !== networkIdentity;
    this.#networks.set(id, networkIdentity);
    return hasMoved ? "all" : new Set();
  }

  #loadAgentNetworks(): void {
    const { agents } = this.#options.replica.state;
    this.#networks = new Map([...agents.values()].map(({ id, networkIdentity }) => [id, networkIdentity]));
  }

  #invalidate(clusters: ReadonlySet<string> | "all"): void {
    if (clusters !== "all" && clusters.size === 0) return;
    if (clusters === "all" || this.#stale === "all") this.#stale = "all";
    else for (const cluster of clusters) this.#stale.add(cluster);
    this.#listeners.notify();
  }
}
