/**
 * Corrects the committed view with what a Sentinel port sees itself, in the clusters that clients ask about.
 *
 * With a quorum, it flags only a server that has just exited. node-redis asks within milliseconds of a crash, before any
 * decision, and version 5 then waits forever for a server that has no flag. Without a quorum the committed view may be
 * stale, so a server that the port cannot reach is down, and so is a primary that has been demoted.
 */
import type { Clock } from "../../../../common/async/clock.js";
import { repeatEvery } from "../../../../common/async/repeat.js";
import { clientEndpoint, instanceName, isDownForClients, mapInstances } from "../known-clusters.js";
import type {
  Instance,
  KnownClusters,
  LocalFault,
  MasterGroup,
  SentinelEvent,
  StateSince,
} from "../known-clusters.js";
import { ServerLink } from "./server-link.js";

export type ReachabilityOptions = {
  readonly clusters: KnownClusters;
  readonly hasQuorum: () => boolean;
  /** When this process's latest health check found the server to be a replica with a link. Undefined if it did not. */
  readonly checkedAsReplicaAtMs: (instance: Instance, cluster: string) => number | undefined;
  readonly announce: (event: SentinelEvent) => void;
  readonly clock: Clock;
};

type Watched = { readonly link: ServerLink; fault?: LocalFault | undefined };

const RECHECK_EVERY_MS = 1_000;

export class Reachability {
  readonly #options: ReachabilityOptions;
  /** By cluster, and then by the address that clients get. */
  readonly #watched = new Map<string, Map<string, Watched>>();
  /** The clusters that have a fault, each with the function that stops its rechecks. */
  readonly #rechecks = new Map<string, () => void>();
  /** When the port learned of each cluster's last failover. Earlier observations show the new primary as a replica. */
  readonly #switchedAtMs = new Map<string, number>();
  readonly #unsubscribe: () => void;
  readonly refreshProgress: KnownClusters["refreshProgress"];

  constructor(options: ReachabilityOptions) {
    const { clusters, clock } = options;
    this.#options = options;
    this.refreshProgress = clusters.refreshProgress;
    this.#unsubscribe = clusters.onChange((events) => {
      for (const event of events)
        if (event.kind === "switched") this.#switchedAtMs.set(event.to.name, clock.monotonicMs());
      this.#keepOnly(clusters.all);
    });
  }

  get all(): readonly MasterGroup[] {
    const { all } = this.#options.clusters;
    if (this.#rechecks.size === 0) return all;
    return all.map((group) => (this.#rechecks.has(group.name) ? this.#withFaults(group) : group));
  }

  since(cluster: string, instance: Instance): StateSince {
    const since = this.#options.clusters.since(cluster, instance);
    return instance.isDown ? since : { ...since, stateMs: instance.localFault?.sinceMs ?? since.stateMs };
  }

  /** Checks the servers of one cluster, or of all, before a reply. `isRoutine`: also while all is well. */
  async check(cluster: string | undefined, isRoutine: boolean): Promise<void> {
    const isNeeded = isRoutine || !this.#options.hasQuorum();
    const groups = this.#options.clusters.all.filter(
      ({ name }) => name === (cluster ?? name) && (isNeeded || this.#rechecks.has(name)),
    );
    await Promise.all(groups.map((group) => this.#checkGroup(group)));
  }

  close(): void {
    this.#unsubscribe();
    this.#keepOnly([]);
  }

  async #checkGroup(group: MasterGroup): Promise<void> {
    const { clock, clusters } = this.#options;
    const { name } = group;
    const servers = this.#watched.get(name) ?? new Map<string, Watched>();
    this.#watched.set(name, servers);
    clusters.refreshProgress(name);
    await Promise.all(
      [group.primary, ...group.replicas].map((each) => this.#checkServer(each, group, servers)),
    );
    if ([...servers.values()].every(({ fault }) => fault === undefined)) this.#stopRechecks(name);
    else if (!this.#rechecks.has(name))
      this.#rechecks.set(
        name,
        repeatEvery(clock, RECHECK_EVERY_MS, () => void this.check(name, false)),
      );
  }

  async #checkServer(instance: Instance, cluster: MasterGroup, servers: Map<string, Watched>): Promise<void> {
    const { clock, announce } = this.#options;
    const address = clientEndpoint(instance, cluster);
    const watched = servers.get(instanceName(address)) ?? { link: new ServerLink(address, clock) };
    servers.set(instanceName(address), watched);
    const kind = await this.#faultOf(watched, instance, cluster);
    if (kind === watched.fault?.kind) return;
    watched.fault = kind && { kind, sinceMs: clock.monotonicMs() };
    // A client that has dropped the server takes it back only on an event.
    if (kind !== "exited" && !isDownForClients(instance))
      announce({ kind: kind === undefined ? "up" : "down", instance, cluster, isLocal: true });
  }

  async #faultOf(
    { link, fault }: Watched,
    instance: Instance,
    group: MasterGroup,
  ): Promise<LocalFault["kind"] | undefined> {
    const { clock, hasQuorum, checkedAsReplicaAtMs } = this.#options;
    if (hasQuorum()) {
      if (isDownForClients(instance)) return undefined;
      const opened = link.open();
      // Only agents may be able to reach the servers, and replies must not wait then.
      if (link.state !== "unreachable") await opened;
      return link.state === "exited" ? "exited" : undefined;
    }
    const probed = link.probe();
    if (fault?.kind !== "unreachable") await probed;
    const checkedAtMs = checkedAsReplicaAtMs(instance, group.name) ?? -Infinity;
    const isRecent = clock.monotonicMs() - checkedAtMs < group.downAfterMs;
    const replicaAtMs = Math.max(link.replicaAtMs, isRecent ? checkedAtMs : -Infinity);
    const isDemoted =
      instance === group.primary && replicaAtMs > (this.#switchedAtMs.get(group.name) ?? -Infinity);
    return link.state !== "accepted" || link.silentMs > group.downAfterMs || isDemoted
      ? "unreachable"
      : undefined;
  }

  #withFaults(group: MasterGroup): MasterGroup {
    return mapInstances(group, (instance) => {
      const localFault = this.#watched
        .get(group.name)
        ?.get(instanceName(clientEndpoint(instance, group)))?.fault;
      return localFault === undefined ? instance : { ...instance, localFault };
    });
  }

  /** Closes the links to all other servers. */
  #keepOnly(groups: readonly MasterGroup[]): void {
    if (this.#watched.size === 0) return;
    const byName = new Map(groups.map((group) => [group.name, group]));
    for (const [name, servers] of this.#watched) {
      const group = byName.get(name);
      const kept =
        group && [group.primary, ...group.replicas].map((each) => instanceName(clientEndpoint(each, group)));
      for (const [addr, { link }] of servers) if (!kept?.includes(addr) && servers.delete(addr)) link.close();
      if (group === undefined && this.#watched.delete(name)) this.#stopRechecks(name);
    }
  }

  #stopRechecks(cluster: string): void {
    this.#rechecks.get(cluster)?.();
    this.#rechecks.delete(cluster);
  }
}
