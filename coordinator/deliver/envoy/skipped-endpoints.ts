/**
 * Finds the endpoints that an Envoy skips. xDS carries no check results, but the load reports show their effect: an
 * endpoint gets no request, although many were its turn.
 */
import { isIPv6, SocketAddress } from "node:net";

import { formatAddress } from "../../../common/model/address.js";
import type { ClusterStats } from "../../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";
import { reportedAddressOf } from "./endpoint-counters.js";
import type { XdsSnapshot } from "./snapshot.js";

/** Even a random choice misses this many turns only once in three million times. */
const MISSED_MIN = 15;
/** Long enough for a dead node to leave rotation. */
const GRACE_MS = 10_000;
/** Without any traffic, a recovery would go unnoticed. */
const EVIDENCE_MS = 300_000;
/** Envoy's default for the weight at the beginning of a slow start. */
const RAMP_MIN = 0.1;

type Usage = {
  /** The requests that the endpoint should have got since its last one. */
  readonly missed: number;
  readonly usedAtMs: number;
  /** The latest time at which a slow start can have begun. */
  readonly rampAtMs: number;
};

/** Tracks one Envoy. */
export class SkippedEndpoints {
  readonly #clusters = new Map<string, { readonly atMs: number; readonly usages: Map<string, Usage> }>();
  #generation = "";

  /** @param snapshot What the Envoy runs. */
  add(reports: readonly ClusterStats[], snapshot: XdsSnapshot, nowMs: number): void {
    if (snapshot.generation !== this.#generation) this.#forgetRemoved(snapshot);
    for (const { clusterName, upstreamLocalityStats } of reports) {
      const stats = upstreamLocalityStats.flatMap(({ upstreamEndpointStats }) => upstreamEndpointStats);
      const issued = stats.reduce((sum, each) => sum + Number(each.totalIssuedRequests), 0);
      if (issued === 0) continue;
      const { shares, avoidsBusy, rampMs } = balancingOf(snapshot, clusterName);
      const used = new Set(
        stats
          .filter((each) => each.totalIssuedRequests > 0 || (avoidsBusy && each.totalRequestsInProgress > 0))
          .map(reportedAddressOf),
      );
      const before = this.#clusters.get(clusterName)?.usages;
      const usages = new Map<string, Usage>();
      for (const [address, share] of shares) {
        const usage = before?.get(address);
        if (usage === undefined || used.has(address)) {
          const isBack = usage === undefined || usage.missed > 2;
          usages.set(address, { missed: 0, usedAtMs: nowMs, rampAtMs: isBack ? nowMs : usage.rampAtMs });
        } else {
          const ramp = Math.max(RAMP_MIN, Math.min(1, (nowMs - usage.rampAtMs) / Math.max(1, rampMs)));
          usages.set(address, { ...usage, missed: usage.missed + issued * share * ramp });
        }
      }
      if (usages.size > 0) this.#clusters.set(clusterName, { atMs: nowMs, usages });
      else this.#clusters.delete(clusterName);
    }
    for (const [name, { atMs }] of this.#clusters)
      if (nowMs - atMs > EVIDENCE_MS) this.#clusters.delete(name);
  }

  #forgetRemoved(snapshot: XdsSnapshot): void {
    this.#generation = snapshot.generation;
    for (const [name, { usages }] of this.#clusters) {
      const { shares } = balancingOf(snapshot, name);
      for (const address of usages.keys()) if (!shares.has(address)) usages.delete(address);
    }
  }

  /** The skipped endpoints, as `CLUSTER/ADDRESS`. */
  list(): readonly string[] {
    return [...this.#clusters].flatMap(([name, { atMs, usages }]) =>
      [...usages]
        .filter(([, { missed, usedAtMs }]) => missed >= MISSED_MIN && atMs - usedAtMs >= GRACE_MS)
        .map(([address]) => `${name}/${address}`),
    );
  }
}

type LbConfig = { readonly slow_start_config?: { readonly slow_start_window: string } };
type RenderedCluster = {
  readonly lb_policy?: string;
  readonly round_robin_lb_config?: LbConfig;
  readonly least_request_lb_config?: LbConfig;
};
type RenderedEndpoint = {
  readonly health_status: string;
  readonly load_balancing_weight?: number;
  readonly endpoint: {
    readonly address:
      | { readonly pipe: { readonly path: string } }
      | { readonly socket_address: { readonly address: string; readonly port_value: number } };
  };
};

/** How a cluster spreads its requests. Backups have no share, and with hashing any endpoint may be idle. */
function balancingOf({ resources }: XdsSnapshot, name: string) {
  const cluster = (resources.clusters.get(name)?.json ?? {}) as RenderedCluster;
  const groups = (resources.endpoints.get(name)?.json["endpoints"] ?? []) as readonly {
    readonly lb_endpoints: readonly RenderedEndpoint[];
  }[];
  const avoidsBusy = cluster.lb_policy === "LEAST_REQUEST";
  const listed = avoidsBusy || cluster.lb_policy === "ROUND_ROBIN" ? (groups[0]?.lb_endpoints ?? []) : [];
  const weights = listed
    .filter(({ health_status }) => health_status === "HEALTHY")
    .map((each) => [renderedAddressOf(each), each.load_balancing_weight ?? 1] as const);
  const total = weights.reduce((sum, [, weight]) => sum + weight, 0);
  const ramp = (cluster.round_robin_lb_config ?? cluster.least_request_lb_config)?.slow_start_config;
  return {
    shares: new Map(weights.map(([address, weight]) => [address, weight / total])),
    avoidsBusy,
    rampMs: Number.parseFloat(ramp?.slow_start_window ?? "0s") * 1_000,
  };
}

/** The address as Envoy reports it, which has one spelling for each IPv6 address. */
function renderedAddressOf({ endpoint: { address } }: RenderedEndpoint): string {
  if ("pipe" in address) return formatAddress({ kind: "unix", path: address.pipe.path });
  const { address: ip, port_value: port } = address.socket_address;
  const host = isIPv6(ip) ? new SocketAddress({ address: ip, family: "ipv6" }).address : ip;
  return formatAddress({ kind: "tcp", host, port });
}
