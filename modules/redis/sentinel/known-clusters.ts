/** Redis clusters as Sentinel clients see them: one primary at a time, and the same reply for every client. */
import { isDeepStrictEqual } from "node:util";

import type { Clock } from "../../../common/async/clock.js";
import { Listeners } from "../../../common/async/listeners.js";

export type HostAndPort = { readonly host: string; readonly port: number };

/** One Redis server. Its `host` and `port` are the node's configured address, and identify it. */
export type Instance = HostAndPort & {
  /** It has failed, or it is a replica that lacks the data. */
  readonly isDown: boolean;
  /** It is down because requests time out, not because it refuses connections. */
  readonly isSilent?: true;
  /** It is down because another Redis process responds at its address. */
  readonly isForeign?: true;
  /** It is fenced. Clients see it as down, although it may respond. */
  readonly isFenced?: true;
  readonly localFault?: LocalFault;
  /** Absent until an `info` health check has reached the server. */
  readonly info?: ServerInfo;
  readonly progress?: Progress;
};

/** What the replying port has seen itself. Only `unreachable` makes the server count as down. `sinceMs` is monotonic. */
export type LocalFault = { readonly kind: "exited" | "unreachable"; readonly sinceMs: number };

/** The part of a server's INFO that rarely changes. */
export type ServerInfo = {
  readonly runId: string;
  readonly isPrimary: boolean;
  /** The server that it replicates from. Null for a primary. */
  readonly source: HostAndPort | null;
  readonly isLinkUp: boolean;
  /** `replica-priority`: the lowest is promoted first, and 0 never. */
  readonly priority: number;
  /** `replica-announced`: whether the replica is listed to clients. */
  readonly isAnnounced: boolean;
  /** `replica-announce-ip` and `replica-announce-port`. Null if neither is set. */
  readonly announcedAs: HostAndPort | null;
};

/** Replication progress, which changes with every health check. It is never written to the log or to disk. */
export type Progress = {
  readonly offset: number;
  /** 0 while the replication link is up, -1000 if it never was. */
  readonly linkDownMs: number;
  /** When the server last replied to a health check, on this process's monotonic clock. */
  readonly repliedAtMs: number;
};

/** One Redis cluster as a Sentinel "master group": a name, a primary and its replicas. */
export type MasterGroup = {
  readonly name: string;
  readonly primary: Instance;
  readonly replicas: readonly Instance[];
  /** Grows with every change of the primary. 0 before the first one. */
  readonly epoch: number;
  readonly downAfterMs: number;
  /** The primary was a replica before, so clients know it by the address that it announces. */
  readonly isPromoted?: true;
  /** The failover in progress. `to` is the `instanceName()` of the replica that is being promoted. */
  readonly failover?: { readonly to: string; readonly isPlanned: boolean };
};

/** A change that is published to subscribers. */
export type SentinelEvent =
  | { readonly kind: "switched"; readonly from: MasterGroup; readonly to: MasterGroup }
  | {
      readonly kind: "down" | "up" | "joined";
      readonly instance: Instance;
      readonly cluster: MasterGroup;
      /** It is a `LocalFault`, and not the decision of a quorum. */
      readonly isLocal?: true;
    };

/** When this process first saw an instance's current state and role, on its monotonic clock. */
export type StateSince = { readonly stateMs: number; readonly roleMs: number };

type TrackedInstance = StateSince & { readonly instance: Instance };

/** Holds the current view of the clusters, and notifies listeners when anything but `progress` changes. */
export class KnownClusters {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #listeners = new Listeners<readonly SentinelEvent[]>();
  readonly onChange = this.#listeners.add;
  /** Brings the `progress` of a cluster's instances up to date, in place. */
  readonly refreshProgress: (cluster: string) => void;
  #all: readonly MasterGroup[] = [];
  /** By cluster, and then by `instanceName`. */
  #tracked = new Map<string, ReadonlyMap<string, TrackedInstance>>();

  constructor(
    clock: Pick<Clock, "monotonicMs">,
    all: readonly MasterGroup[] = [],
    refreshProgress: (cluster: string) => void = () => undefined,
  ) {
    this.refreshProgress = refreshProgress;
    this.#clock = clock;
    this.update(all);
  }

  get all(): readonly MasterGroup[] {
    return this.#all;
  }

  since(cluster: string, instance: Instance): StateSince {
    const nowMs = this.#clock.monotonicMs();
    return this.#tracked.get(cluster)?.get(instanceName(instance)) ?? { stateMs: nowMs, roleMs: nowMs };
  }

  /**
   * Replaces the view and then notifies listeners. The order matters: clients query immediately after an event. A group
   * that is taken from `all` costs almost nothing.
   */
  update(clusters: readonly MasterGroup[]): void {
    const before = this.#all;
    const byName = new Map(before.map((each) => [each.name, each]));
    const trackedBefore = this.#tracked;
    this.#tracked = new Map();
    this.#all = clusters.map((cluster) => {
      const last = trackedBefore.get(cluster.name);
      if (cluster !== byName.get(cluster.name) || last === undefined) return this.#track(cluster, last);
      this.#tracked.set(cluster.name, last);
      return cluster;
    });
    const changed = this.#all.filter((each) => !isSameGroup(byName.get(each.name), each));
    const isSameList =
      before.length === this.#all.length && before.every(({ name }, at) => name === this.#all[at]?.name);
    if (changed.length > 0 || !isSameList)
      this.#listeners.notify(changed.flatMap((each) => sentinelEventsOf(byName.get(each.name), each)));
  }

  #track(cluster: MasterGroup, last: ReadonlyMap<string, TrackedInstance> | undefined): MasterGroup {
    const tracked = new Map<string, TrackedInstance>();
    this.#tracked.set(cluster.name, tracked);
    return mapInstances(cluster, (instance) => {
      const next = track(last?.get(instanceName(instance)), instance, this.#clock.monotonicMs());
      tracked.set(instanceName(instance), next);
      return next.instance;
    });
  }
}

export function isDownForClients(instance: Instance): boolean {
  return isObjectivelyDown(instance) || instance.localFault?.kind === "unreachable";
}

export function isObjectivelyDown({ isDown, isFenced }: Instance): boolean {
  return isDown || isFenced === true;
}

export function instanceName({ host, port }: HostAndPort): string {
  return `${host}:${port}`;
}

/** The address that clients are given. Like Sentinel, it honours what a server announced as a replica. */
export function clientEndpoint(instance: Instance, cluster: MasterGroup): HostAndPort {
  const wasReplica = instance !== cluster.primary || cluster.isPromoted === true;
  return (wasReplica ? instance.info?.announcedAs : null) ?? instance;
}

export function withoutProgress(clusters: readonly MasterGroup[]): readonly MasterGroup[] {
  return clusters.map((cluster) => mapInstances(cluster, ({ progress: _, ...instance }) => instance));
}

function isSameGroup(last: MasterGroup | undefined, current: MasterGroup): boolean {
  return (
    last === current ||
    (last !== undefined && isDeepStrictEqual(withoutProgress([last]), withoutProgress([current])))
  );
}

export function mapInstances(cluster: MasterGroup, map: (instance: Instance) => Instance): MasterGroup {
  return { ...cluster, primary: map(cluster.primary), replicas: cluster.replicas.map(map) };
}

function track(last: TrackedInstance | undefined, reported: Instance, nowMs: number): TrackedInstance {
  if (last === undefined) return { instance: reported, stateMs: nowMs, roleMs: nowMs };
  const { info } = last.instance;
  // A coordinator that has just started has no INFO yet. That must not reveal hidden replicas or change addresses.
  const instance = info === undefined ? reported : { ...reported, info: reported.info ?? info };
  return {
    instance,
    stateMs: isDownForClients(last.instance) === isDownForClients(instance) ? last.stateMs : nowMs,
    roleMs: info?.isPrimary === instance.info?.isPrimary ? last.roleMs : nowMs,
  };
}

export function sentinelEventsOf(
  last: MasterGroup | undefined,
  current: MasterGroup,
): readonly SentinelEvent[] {
  if (last === undefined) return [];
  if (instanceName(last.primary) !== instanceName(current.primary))
    return [{ kind: "switched", from: last, to: current }];
  const before = new Map([last.primary, ...last.replicas].map((each) => [instanceName(each), each]));
  return [current.primary, ...current.replicas].flatMap((instance): readonly SentinelEvent[] => {
    const known = before.get(instanceName(instance));
    if (known === undefined) return [{ kind: "joined", instance, cluster: current }];
    const events: SentinelEvent[] = [];
    // Some clients keep an address until an event replaces it.
    if (hasMoved(known, instance)) {
      if (instance !== current.primary) events.push({ kind: "joined", instance, cluster: current });
      else if (current.isPromoted === true) events.push({ kind: "switched", from: last, to: current });
    }
    if (isDownForClients(known) !== isDownForClients(instance))
      events.push({ kind: isDownForClients(instance) ? "down" : "up", instance, cluster: current });
    return events;
  });
}

/** Whether a server's announced address has changed, as it does when its pod is replaced. */
function hasMoved(before: Instance, after: Instance): boolean {
  const [from, to] = [before.info?.announcedAs ?? null, after.info?.announcedAs ?? null];
  return from !== null && to !== null && instanceName(from) !== instanceName(to);
}
