/**
 * Sentinel's records of instances. Some clients read them by position, so every field is present and in Sentinel's
 * order. All values are strings. Times are milliseconds since the event.
 */
import { createHash } from "node:crypto";

import { isLoopbackHost } from "../../../common/net/loopback.js";
import { clientEndpoint, instanceName, isDownForClients, isObjectivelyDown } from "./known-clusters.js";
import type { HostAndPort, Instance, KnownClusters, MasterGroup } from "./known-clusters.js";
import { mapValues } from "../../../common/map-values.js";

/** A coordinator that serves the Sentinel protocol. */
export type SentinelPeer = HostAndPort & {
  readonly id: string;
  /** Identifies the host's network namespace. Equal for processes that share a loopback interface. */
  readonly networkIdentity: string;
};

/** The coordinators, as far as the replying process knows them. */
export type SentinelTier = {
  /** The ID of the replying coordinator or agent. */
  readonly id: string;
  readonly others: readonly (SentinelPeer & {
    /** For how long the coordinator has been unreachable. Null unless it is known to be unreachable. */
    readonly downMs: number | null;
  })[];
  readonly quorum: number;
  /** How many coordinators are available now. */
  readonly usable: number;
};

/** Everything that a reply is made from. `nowMs` is monotonic. */
export type SentinelView = SentinelTier & {
  readonly clusters: Pick<KnownClusters, "all" | "since" | "refreshProgress">;
  readonly nowMs: number;
};

type Fields = Readonly<Record<string, string | number>>;
export type InstanceRecord = { readonly record: Readonly<Record<string, string>> };

/** clusterduck has no such settings. Clients that parse them get Sentinel's defaults. */
const UNUSED_SETTINGS = { "failover-timeout": 180_000, "parallel-syncs": 1 };
export const DEFAULT_PRIORITY = 100;

export function masterRecord(cluster: MasterGroup, view: SentinelView): InstanceRecord {
  view.clusters.refreshProgress(cluster.name);
  return toRecord({
    ...serverFields(cluster.primary, cluster, view),
    "config-epoch": cluster.epoch,
    "num-slaves": cluster.replicas.length,
    "num-other-sentinels": view.others.length,
    quorum: view.quorum,
    ...UNUSED_SETTINGS,
  });
}

export function replicaRecords(cluster: MasterGroup, view: SentinelView): readonly InstanceRecord[] {
  view.clusters.refreshProgress(cluster.name);
  const announced = cluster.replicas.filter(
    ({ info, isForeign }) => info?.isAnnounced !== false && isForeign !== true,
  );
  return announced.map((replica) => {
    const { info, progress } = replica;
    // Without an `info` health check, the health of both ends is the only evidence about the link.
    const isLinkUp = info?.isLinkUp ?? !(replica.isDown || cluster.primary.isDown);
    const source = info === undefined ? cluster.primary : info.source;
    return toRecord({
      ...serverFields(replica, cluster, view),
      "master-link-down-time": progress?.linkDownMs ?? 0,
      "master-link-status": isLinkUp ? "ok" : "err",
      "master-host": source?.host ?? "?",
      "master-port": source?.port ?? 0,
      "slave-priority": info?.priority ?? DEFAULT_PRIORITY,
      "slave-repl-offset": progress?.offset ?? 0,
      "replica-announced": 1,
    });
  });
}

export function sentinelRecords(
  { downAfterMs }: MasterGroup,
  { others }: SentinelView,
): readonly InstanceRecord[] {
  return others.map(({ id, host, port, downMs }) =>
    toRecord({
      name: runIdOf(id),
      ip: host,
      port,
      runid: runIdOf(id),
      flags: downMs === null ? "sentinel" : "s_down,sentinel,disconnected",
      ...LINK,
      ...pingFields(downMs ?? 0, downMs),
      "down-after-milliseconds": downAfterMs,
      "last-hello-message": downMs ?? 0,
      "voted-leader": "?",
      "voted-leader-epoch": 0,
    }),
  );
}

/** Hashes an ID into a Sentinel run ID: 40 hexadecimal digits, as some tools accept nothing else. */
export function runIdOf(id: string): string {
  return createHash("sha1").update(id).digest("hex");
}

/** Leaves out loopback addresses of other hosts, because clients connect to every listed Sentinel. */
export function reachableFrom(
  networkIdentity: string,
  sentinels: readonly SentinelPeer[],
): readonly SentinelPeer[] {
  return sentinels.filter((each) => !isLoopbackHost(each.host) || each.networkIdentity === networkIdentity);
}

/** These describe Sentinel's own connection to an instance. The values are those of an idle one. */
const LINK = { "link-pending-commands": 0, "link-refcount": 1 };

function serverFields(instance: Instance, cluster: MasterGroup, { clusters, nowMs }: SentinelView): Fields {
  const { info, progress } = instance;
  const isPrimary = instance === cluster.primary;
  const endpoint = clientEndpoint(instance, cluster);
  const since = clusters.since(cluster.name, instance);
  const downMs = isDownForClients(instance) ? nowMs - since.stateMs : null;
  const replyAgeMs = progress === undefined ? (downMs ?? 0) : nowMs - progress.repliedAtMs;
  return {
    name: isPrimary ? cluster.name : instanceName(endpoint),
    ip: endpoint.host,
    port: endpoint.port,
    runid: info?.runId ?? "",
    flags: flagsOf(instance, cluster),
    ...LINK,
    ...(isPrimary && cluster.failover !== undefined ? { "failover-state": "wait_promotion" } : {}),
    ...pingFields(replyAgeMs, downMs),
    ...(isPrimary && isObjectivelyDown(instance) && downMs !== null ? { "o-down-time": downMs } : {}),
    "down-after-milliseconds": cluster.downAfterMs,
    "info-refresh": progress === undefined ? 0 : replyAgeMs,
    "role-reported": (info?.isPrimary ?? isPrimary) ? "master" : "slave",
    "role-reported-time": nowMs - since.roleMs,
  };
}

function pingFields(replyAgeMs: number, downMs: number | null): Fields {
  return {
    "last-ping-sent": downMs === null ? 0 : replyAgeMs,
    "last-ok-ping-reply": replyAgeMs,
    "last-ping-reply": replyAgeMs,
    ...(downMs === null ? {} : { "s-down-time": downMs }),
  };
}

function flagsOf(instance: Instance, { primary, failover }: MasterGroup): string {
  const isDown = isDownForClients(instance);
  const isPrimary = instance === primary;
  const flags = {
    s_down: isDown,
    o_down: isPrimary && isObjectivelyDown(instance),
    master: isPrimary,
    slave: !isPrimary,
    disconnected: (isDown && instance.isSilent !== true) || instance.localFault !== undefined,
    failover_in_progress: isPrimary && failover !== undefined,
    promoted: failover?.to === instanceName(instance),
    force_failover: isPrimary && failover?.isPlanned === true,
  };
  return Object.entries(flags)
    .flatMap(([flag, isSet]) => (isSet ? [flag] : []))
    .join(",");
}

function toRecord(fields: Fields): InstanceRecord {
  const format = (value: string | number): string =>
    typeof value === "number" ? String(Math.round(value)) : value;
  return { record: mapValues(fields, format) };
}
