import type { MessageInitShape } from "@bufbuild/protobuf";

import type {
  ProxyHealth as WireHealth,
  ProxyHealthSchema,
} from "../../proto/gen/clusterduck/v1/model_pb.js";
import type { ProxyHealth } from "../model/delivery.js";
import { fromText, fromTexts, fromDuration, fromName, fromUint64, toUint64 } from "./values.js";
import { mapValues } from "../map-values.js";

/** Encodes a proxy's health, with timestamps as ages. @param nowMs Monotonic time. */
export function proxyHealthToWire(
  balancer: string,
  {
    problem,
    unanswered,
    faults,
    silentSinceMs,
    connections,
    traffic,
    shutdownTimeoutMs,
    leaving,
  }: ProxyHealth,
  nowMs: number,
): MessageInitShape<typeof ProxyHealthSchema> {
  return {
    balancer,
    problem,
    unanswered: [...unanswered],
    shutdownTimeoutMs: shutdownTimeoutMs ?? 0,
    faults: [...(faults ?? [])],
    silentMs: silentSinceMs === null ? 0 : nowMs - silentSinceMs,
    ...(connections === null ? {} : { connections: toUint64(connections) }),
    ...(leaving === undefined
      ? {}
      : {
          leaving: {
            connections: mapValues(leaving.connections, toUint64),
            ageMs: nowMs - leaving.askedMs,
          },
        }),
    ...(traffic === null
      ? {}
      : { traffic: { requests: toUint64(traffic.requests), errors: toUint64(traffic.errors) } }),
  };
}

/** Decodes health by load balancer name. `nowMs` is monotonic time. @throws ClusterduckError INVALID_ARGUMENT */
export function proxyHealthsFromWire(
  wire: readonly WireHealth[],
  nowMs: number,
): ReadonlyMap<string, ProxyHealth> {
  return new Map(
    wire.map(
      ({
        balancer,
        problem,
        unanswered,
        faults,
        silentMs,
        connections,
        traffic,
        shutdownTimeoutMs,
        leaving,
      }) => [
        fromName(balancer, "a proxy's balancer"),
        {
          problem: fromText(problem),
          unanswered: fromTexts(unanswered),
          ...(shutdownTimeoutMs > 0 && { shutdownTimeoutMs }),
          ...(faults.length === 0 ? {} : { faults: fromTexts(faults) }),
          silentSinceMs:
            silentMs === 0 ? null : nowMs - fromDuration(silentMs, "the time since a proxy responded"),
          connections: connections === undefined ? null : fromUint64(connections, "a proxy's connections"),
          ...(leaving === undefined
            ? {}
            : {
                leaving: {
                  connections: mapValues(leaving.connections, (count) =>
                    fromUint64(count, "a server's connections"),
                  ),
                  askedMs: nowMs - fromDuration(leaving.ageMs, "the age of a server's connections"),
                },
              }),
          traffic:
            traffic === undefined
              ? null
              : {
                  requests: fromUint64(traffic.requests, "a proxy's requests"),
                  errors: fromUint64(traffic.errors, "a proxy's errors"),
                },
        },
      ],
    ),
  );
}
