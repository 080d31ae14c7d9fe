import type { MessageInitShape as Init } from "@bufbuild/protobuf";

import type * as pb from "../../proto/gen/clusterduck/v1/model_pb.js";
import type { ProxyHealth } from "../model/delivery.js";
import { fromText, fromTexts, fromDuration, fromName, fromUint64, toUint64 } from "./values.js";
import { mapValues } from "../map-values.js";
import type { RequestCounters } from "../model/requests.js";
import { COUNTED_SERVERS_MAX } from "../model/requests.js";

/** Encodes a proxy's health, with timestamps as ages. @param nowMs Monotonic time. */
export function proxyHealthToWire(
  balancer: string,
  health: ProxyHealth,
  nowMs: number,
): Init<typeof pb.ProxyHealthSchema> {
  const { problem, unanswered, faults = [], silentSinceMs, connections, traffic, leaving } = health;
  return {
    balancer,
    problem,
    unanswered: [...unanswered],
    shutdownTimeoutMs: health.shutdownTimeoutMs ?? 0,
    faults: [...faults],
    silentMs: silentSinceMs === null ? 0 : nowMs - silentSinceMs,
    connections: connections === null ? undefined : toUint64(connections),
    leaving: leaving && {
      connections: mapValues(leaving.connections, toUint64),
      ageMs: nowMs - leaving.askedMs,
    },
    traffic: traffic === null ? undefined : mapValues(traffic, toUint64),
  };
}

/**
 * Like `proxyHealthToWire`, with the counters per server, which only coordinators need.
 * @param before What the stream's previous message carried. Thousands of counters are not sent twice.
 */
export function proxyReportToWire(
  balancer: string,
  health: ProxyHealth,
  nowMs: number,
  before?: ProxyHealth,
): Init<typeof pb.ProxyHealthSchema> {
  const requests = (health.requests?.servers.length ?? 0) > COUNTED_SERVERS_MAX ? undefined : health.requests;
  return Object.assign(proxyHealthToWire(balancer, health, nowMs), {
    requests: requests && (requests === before?.requests ? { isUnchanged: true } : countersToWire(requests)),
  });
}

function countersToWire({ epoch, servers }: RequestCounters): Init<typeof pb.RequestCountersSchema> {
  return {
    epoch,
    servers: servers.map(({ backend, server, ...counts }) => ({
      backend,
      server,
      ...mapValues(counts, toUint64),
    })),
  };
}

function countersFromWire({ epoch, servers }: pb.RequestCounters): RequestCounters {
  const count = (value: bigint): number => fromUint64(value, "a server's requests");
  return {
    epoch: fromText(epoch),
    servers: servers.map((each) => ({
      backend: fromText(each.backend),
      server: fromText(each.server),
      sent: count(each.sent),
      balanced: count(each.balanced),
      succeeded: count(each.succeeded),
      failed: count(each.failed),
      unreached: count(each.unreached),
    })),
  };
}

/**
 * Decodes health by load balancer name. `nowMs` is monotonic time, and `before` is the result for the previous message.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
export function proxyHealthsFromWire(
  wire: readonly pb.ProxyHealth[],
  nowMs: number,
  before?: ReadonlyMap<string, ProxyHealth>,
): ReadonlyMap<string, ProxyHealth> {
  return new Map(
    wire.map((each) => [
      fromName(each.balancer, "a proxy's balancer"),
      decode(each, nowMs, before?.get(each.balancer)),
    ]),
  );
}

function decode(wire: pb.ProxyHealth, nowMs: number, before: ProxyHealth | undefined): ProxyHealth {
  const requests = wire.requests?.isUnchanged
    ? before?.requests
    : wire.requests && countersFromWire(wire.requests);
  const { faults, silentMs, connections, shutdownTimeoutMs } = wire;
  const leaving = wire.leaving && {
    connections: mapValues(wire.leaving.connections, (count) => fromUint64(count, "a server's connections")),
    askedMs: nowMs - fromDuration(wire.leaving.ageMs, "the age of a server's connections"),
  };
  const traffic = wire.traffic && {
    requests: fromUint64(wire.traffic.requests, "a proxy's requests"),
    errors: fromUint64(wire.traffic.errors, "a proxy's errors"),
  };
  return {
    problem: fromText(wire.problem),
    unanswered: fromTexts(wire.unanswered),
    ...(shutdownTimeoutMs > 0 && { shutdownTimeoutMs }),
    ...(faults.length > 0 && { faults: fromTexts(faults) }),
    silentSinceMs: silentMs === 0 ? null : nowMs - fromDuration(silentMs, "the time since a proxy responded"),
    connections: connections === undefined ? null : fromUint64(connections, "a proxy's connections"),
    ...(leaving && { leaving }),
    ...(requests && { requests }),
    traffic: traffic ?? null,
  };
}
