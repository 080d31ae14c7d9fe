/** Protobuf encoding of the Sentinel state that coordinators send to agents. */
import type { MessageInitShape } from "@bufbuild/protobuf";

import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { FencingToken } from "../../../common/model/delivery.js";
import { fromName, fromUint64, invalidMessage, toUint64 } from "../../../common/wire/values.js";
import type {
  Primaries,
  PrimariesSchema,
  RedisCluster,
  RedisEndpoint,
  RedisInstance,
  RedisInstanceSchema,
  RedisServerInfo,
} from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type { HostAndPort, Instance, ServerInfo, MasterGroup } from "./known-clusters.js";
import type { SentinelPeer } from "./records.js";

/** The Redis clusters and Sentinels that coordinators send to an agent, so that both give clients the same replies. */
export type PrimariesSnapshot = {
  /** The log position of this state. */
  readonly position: FencingToken;
  readonly clusters: readonly MasterGroup[];
  readonly sentinels: readonly SentinelPeer[];
  readonly quorum: number;
};

/** Encodes the snapshot. Times are sent as ages at `nowMs`, because monotonic clocks differ between processes. */
export function encodePrimaries(
  snapshot: PrimariesSnapshot,
  nowMs: number,
): MessageInitShape<typeof PrimariesSchema> {
  const { position, clusters, sentinels, quorum } = snapshot;
  return {
    term: toUint64(position.term),
    index: toUint64(position.index),
    quorum,
    clusters: clusters.map((cluster) => ({
      name: cluster.name,
      primary: toInstance(cluster.primary, nowMs),
      replicas: cluster.replicas.map((replica) => toInstance(replica, nowMs)),
      epoch: toUint64(cluster.epoch),
      downAfterMs: toUint64(cluster.downAfterMs),
      isPromoted: cluster.isPromoted === true,
      failoverTo: cluster.failover?.to ?? "",
      isFailoverPlanned: cluster.failover?.isPlanned === true,
    })),
    sentinels: [...sentinels],
  };
}

function toInstance(
  { info, progress, ...state }: Instance,
  nowMs: number,
): MessageInitShape<typeof RedisInstanceSchema> {
  return {
    ...state,
    info: info && {
      ...info,
      source: info.source ?? undefined,
      priority: toUint64(info.priority),
      announcedAs: info.announcedAs ?? undefined,
    },
    progress: progress && {
      offset: toUint64(progress.offset),
      linkDownMs: progress.linkDownMs,
      replyAgeMs: nowMs - progress.repliedAtMs,
    },
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function decodePrimaries(wire: Primaries, nowMs: number): PrimariesSnapshot {
  return {
    position: { term: fromUint64(wire.term, "the term"), index: fromUint64(wire.index, "the index") },
    clusters: wire.clusters.map((cluster) => fromCluster(cluster, nowMs)),
    sentinels: wire.sentinels.map(({ id, host, port, networkIdentity }) => ({
      id,
      host,
      port,
      networkIdentity,
    })),
    quorum: wire.quorum,
  };
}

function fromCluster(wire: RedisCluster, nowMs: number): MasterGroup {
  return {
    name: fromName(wire.name, "a cluster's name"),
    primary: fromInstance(wire.primary, nowMs),
    replicas: wire.replicas.map((replica) => fromInstance(replica, nowMs)),
    epoch: fromUint64(wire.epoch, "a cluster's epoch"),
    downAfterMs: fromUint64(wire.downAfterMs, "down_after") || CONFIG_DEFAULTS.failover.downAfterMs,
    ...(wire.isPromoted ? { isPromoted: true } : {}),
    ...(wire.failoverTo === ""
      ? {}
      : { failover: { to: wire.failoverTo, isPlanned: wire.isFailoverPlanned } }),
  };
}

function fromInstance(wire: RedisInstance | undefined, nowMs: number): Instance {
  if (wire === undefined) throw invalidMessage("a Redis cluster without a primary");
  const { host, port, isDown, isSilent, isForeign, isFenced, info, progress } = wire;
  return {
    host,
    port,
    isDown,
    ...(isFenced ? { isFenced } : {}),
    ...(isSilent ? { isSilent } : {}),
    ...(isForeign ? { isForeign } : {}),
    ...(info && { info: fromInfo(info) }),
    ...(progress && {
      progress: {
        offset: fromUint64(progress.offset, "a replication offset"),
        linkDownMs: progress.linkDownMs,
        repliedAtMs: nowMs - progress.replyAgeMs,
      },
    }),
  };
}

function fromInfo(wire: RedisServerInfo): ServerInfo {
  return {
    runId: wire.runId,
    isPrimary: wire.isPrimary,
    source: fromEndpoint(wire.source),
    isLinkUp: wire.isLinkUp,
    priority: fromUint64(wire.priority, "a replica's priority"),
    isAnnounced: wire.isAnnounced,
    announcedAs: fromEndpoint(wire.announcedAs),
  };
}

function fromEndpoint(wire: RedisEndpoint | undefined): HostAndPort | null {
  return wire === undefined ? null : { host: wire.host, port: wire.port };
}
