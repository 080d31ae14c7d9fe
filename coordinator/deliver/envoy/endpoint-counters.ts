import { formatAddress } from "../../../common/model/address.js";
import { NO_REQUESTS } from "../../../common/model/requests.js";
import type { RequestCounters, ServerCounters } from "../../../common/model/requests.js";
import type {
  ClusterStats,
  UpstreamEndpointStats,
} from "../../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";

/** Addresses come and go, so an idle one is dropped. It starts at zero again with its next request. */
const IDLE_MAX_MS = 60_000;
/** Bounds the memory that one stream can take. */
const ENDPOINTS_MAX = 50_000;

/** Sums up the load reports of one stream per endpoint. */
export class EndpointCounters {
  /** Replaced whenever a counter changes. */
  current: RequestCounters;
  readonly #endpoints = new Map<string, { readonly counters: ServerCounters; readonly atMs: number }>();

  constructor(epoch: string) {
    this.current = { epoch, servers: [] };
  }

  add(reports: readonly ClusterStats[], nowMs: number): void {
    const endpoints = this.#endpoints;
    let hasChanged = false;
    for (const { clusterName: backend, upstreamLocalityStats } of reports) {
      for (const stats of upstreamLocalityStats.flatMap((locality) => locality.upstreamEndpointStats)) {
        const server = reportedAddressOf(stats);
        const key = `${backend} ${server}`;
        if (endpoints.size >= ENDPOINTS_MAX && !endpoints.has(key)) continue;
        const before = endpoints.get(key)?.counters ?? { backend, server, ...NO_REQUESTS };
        const sent = before.sent + Number(stats.totalIssuedRequests);
        const succeeded = before.succeeded + Number(stats.totalSuccessfulRequests);
        const failed = before.failed + Number(stats.totalErrorRequests);
        endpoints.set(key, { counters: { ...before, sent, balanced: sent, succeeded, failed }, atMs: nowMs });
        hasChanged = true;
      }
    }
    for (const [key, { atMs }] of endpoints)
      if (nowMs - atMs > IDLE_MAX_MS) hasChanged = endpoints.delete(key);
    if (hasChanged)
      this.current = { ...this.current, servers: [...endpoints.values()].map(({ counters }) => counters) };
  }
}

export function reportedAddressOf({ address }: UpstreamEndpointStats): string {
  const { socketAddress: socket, pipe } = address ?? {};
  return formatAddress(
    socket
      ? { kind: "tcp", host: socket.address, port: socket.portValue }
      : { kind: "unix", path: pipe?.path ?? "" },
  );
}
