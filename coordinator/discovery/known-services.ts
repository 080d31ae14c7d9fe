import type { Clock } from "../../common/clock.js";
import { NO_SERVICES } from "../../common/model/services.js";
import type { ServiceNodes, Services } from "../../common/model/services.js";
import { isSameNodes } from "../../common/wire/services.js";
import { clustersTouched } from "../deliver/relevance.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { AppliedEntry, Replica } from "../log/replica/replica.js";
import type { ServicesSource } from "../observe/services-told.js";
import { clusterNodes } from "../state/state.js";
import { serviceNodesOf } from "./services-of.js";

type Options = {
  readonly replica: Pick<Replica, "state" | "onApplied" | "onReplaced">;
  readonly log: Pick<ReplicatedLog, "onLeadership">;
  /** Of this coordinator. */
  readonly networkIdentity: string;
  readonly clock: Clock;
};

/** Clusters that nobody has judged yet are looked at again this often, milliseconds: time alone may change them. */
const WAITING_EVERY_MS = 1_000;

/** Where new traffic may go, for agents that answer programs on their hosts. What nobody asks for is not reckoned. */
export class KnownServices implements ServicesSource {
  readonly #options: Options;
  readonly #listeners = new Set<() => void>();
  readonly #subscriptions: readonly (() => void)[];
  #services: Services = NO_SERVICES;
  /** Clusters to be reckoned anew. */
  #stale: Set<string> | "all" = "all";
  /** Clusters that time alone may change. */
  readonly #waiting = new Set<string>();
  #cancelLook: (() => void) | null = null;
  /** Network identities of agents: a loopback address leads to its nodes from there alone. */
  #homes = new Map<string, string | undefined>();

  constructor(options: Options) {
    this.#options = options;
    const { replica, log } = options;
    this.#learnHomes();
    this.#subscriptions = [
      replica.onApplied((applied) => this.#outdate(this.#touchedBy(applied))),
      replica.onReplaced(() => {
        this.#learnHomes();
        this.#outdate("all");
      }),
      log.onLeadership(() => this.#tell()),
    ];
  }

  current(): Services {
    if (this.#stale === "all" || this.#stale.size > 0) this.#reckon(this.#stale);
    return this.#services;
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  close(): void {
    this.#cancelLook?.();
    for (const end of this.#subscriptions) end();
  }

  #reckon(stale: ReadonlySet<string> | "all"): void {
    const { replica, clock, networkIdentity } = this.#options;
    const { state } = replica;
    const around = { state, networkIdentity, nowMs: clock.wallMs() };
    const services = new Map<string, ServiceNodes>();
    for (const cluster of Object.values(state.config.value.clusters)) {
      const { name } = cluster;
      const before = this.#services.get(name);
      if (before !== undefined && stale !== "all" && !stale.has(name)) {
        services.set(name, before);
        continue;
      }
      const { nodes, isWaiting } = serviceNodesOf(cluster, clusterNodes(state, name), around);
      services.set(name, before !== undefined && isSameNodes(before, nodes) ? before : nodes);
      if (isWaiting) this.#waiting.add(name);
      else this.#waiting.delete(name);
    }
    this.#stale = new Set();
    const isSame = [...services].every(([name, nodes]) => this.#services.get(name) === nodes);
    if (!isSame || services.size !== this.#services.size) this.#services = services;
    if (this.#waiting.size > 0) this.#lookAgain();
  }

  #lookAgain(): void {
    this.#cancelLook ??= this.#options.clock.after(WAITING_EVERY_MS, () => {
      this.#cancelLook = null;
      this.#outdate(this.#waiting);
    });
  }

  #touchedBy(applied: AppliedEntry): ReadonlySet<string> | "all" {
    const { command } = applied;
    if (command?.type === "setMember") return "all";
    if (command?.type !== "agentFound") return clustersTouched(applied);
    const { id, networkIdentity } = command.agent;
    const hasMoved = this.#homes.has(id) && this.#homes.get(id) !== networkIdentity;
    this.#homes.set(id, networkIdentity);
    return hasMoved ? "all" : new Set();
  }

  #learnHomes(): void {
    const { agents } = this.#options.replica.state;
    this.#homes = new Map([...agents.values()].map(({ id, networkIdentity }) => [id, networkIdentity]));
  }

  #outdate(clusters: ReadonlySet<string> | "all"): void {
    if (clusters !== "all" && clusters.size === 0) return;
    if (clusters === "all" || this.#stale === "all") this.#stale = "all";
    else for (const cluster of clusters) this.#stale.add(cluster);
    this.#tell();
  }

  #tell(): void {
    for (const listener of this.#listeners) listener();
  }
}
