import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import { bindService } from "../../../common/grpc/service.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import type { ProxyHealth } from "../../../common/model/delivery.js";
import { describeErrorSpike, RECENT_TRAFFIC_MS } from "../../../agent/appliers/file/health/error-spike.js";
import type { TrafficSample } from "../../../agent/appliers/file/health/error-spike.js";
import { LoadReportingService } from "../../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";
import type { LoadStatsRequest } from "../../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";
import { assertValidEnvoyNode } from "./node-name.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import { EndpointCounters } from "./endpoint-counters.js";
import { SkippedEndpoints } from "./skipped-endpoints.js";
import type { XdsSnapshot } from "./snapshot.js";

/** What the Envoy `BALANCER@PROXY` runs. Null while that is unknown. */
type RunningSnapshotOf = (key: string) => XdsSnapshot | null;

const REPORT_EVERY_SEC = 1;

/**
 * Envoy's load reporting service (LRS). An Envoy's LRS and ADS streams may go to different coordinators, so only the
 * leader accepts reports, and the others make the Envoy try another coordinator.
 */
export class EnvoyLoadReports {
  readonly service: BoundService;
  readonly #log: Pick<ReplicatedLog, "leadership">;
  readonly #clock: Clock;
  /** Cumulative counters per Envoy, oldest first. Key: `balancer@proxy`. */
  readonly #samples = new Map<string, readonly TrafficSample[]>();
  readonly #endpoints = new Map<string, EndpointCounters>();
  readonly #skipped = new Map<string, SkippedEndpoints>();
  readonly #runningSnapshotOf: RunningSnapshotOf;

  constructor(
    options: { readonly log: Pick<ReplicatedLog, "leadership">; readonly clock: Clock },
    runningSnapshotOf: RunningSnapshotOf = () => null,
  ) {
    this.#runningSnapshotOf = runningSnapshotOf;
    this.#log = options.log;
    this.#clock = options.clock;
    this.service = bindService(
      LoadReportingService,
      { streamLoadStats: (requests, context) => this.#serve(requests, context) },
      ["balancer"],
    );
  }

  /** The Envoy's traffic counters and any recent error spike. Null if it has not reported recently. */
  healthOf(balancer: string, proxy: string): ProxyHealth | null {
    const samples = this.#samples.get(`${balancer}@${proxy}`) ?? [];
    const [before, newest] = [samples[0], samples.at(-1)];
    if (before === undefined || newest === undefined) return null;
    if (this.#clock.monotonicMs() - newest.atMs > RECENT_TRAFFIC_MS) return null;
    const { requests, errors } = newest;
    const recent = { requests: requests - before.requests, errors: errors - before.errors };
    const perEndpoint = this.#endpoints.get(`${balancer}@${proxy}`)?.current;
    return {
      problem: describeErrorSpike(before, recent, `in the last ${RECENT_TRAFFIC_MS / 1_000} s`),
      unanswered: this.#skipped.get(`${balancer}@${proxy}`)?.list() ?? [],
      silentSinceMs: null,
      traffic: { requests, errors },
      ...(perEndpoint && { requests: perEndpoint }),
      connections: null,
    };
  }

  async *#serve(requests: AsyncIterable<LoadStatsRequest>, { identity }: CallContext) {
    let key = "";
    for await (const { node, clusterStats } of requests) {
      if (!this.#log.leadership().isLeader)
        throw new ClusterduckError(
          "NOT_LEADER",
          "Only the leader accepts load reports; try another coordinator",
        );
      if (key === "") {
        const { id = "", cluster = "" } = node ?? {};
        assertValidEnvoyNode(id, cluster);
        if (identity !== null && identity.name !== cluster)
          throw new ClusterduckError(
            "PERMISSION_DENIED",
            `The certificate is for load balancer "${identity.name}", not "${cluster}"`,
          );
        key = `${cluster}@${id}`;
        const nowMs = this.#clock.monotonicMs();
        this.#pruneStale(nowMs);
        this.#samples.set(key, [{ requests: 0, errors: 0, atMs: nowMs }]);
        this.#endpoints.set(key, new EndpointCounters(String(nowMs)));
        this.#skipped.delete(key);
        yield {
          loadReportingInterval: { seconds: BigInt(REPORT_EVERY_SEC) },
          sendAllClusters: true,
          reportEndpointGranularity: true,
        };
      } else {
        this.#add(key, clusterStats);
      }
    }
  }

  /** Prevents unbounded growth where short-lived hosts each have their own Envoy name. */
  #pruneStale(nowMs: number): void {
    for (const [key, samples] of this.#samples)
      if (nowMs - (samples.at(-1)?.atMs ?? -Infinity) > RECENT_TRAFFIC_MS) this.#samples.delete(key);
    for (const key of this.#endpoints.keys()) if (!this.#samples.has(key)) this.#endpoints.delete(key);
    for (const key of this.#skipped.keys()) if (!this.#samples.has(key)) this.#skipped.delete(key);
  }

  #add(key: string, reports: LoadStatsRequest["clusterStats"]): void {
    const nowMs = this.#clock.monotonicMs();
    const endpoints = this.#endpoints.get(key) ?? new EndpointCounters(String(nowMs));
    this.#endpoints.set(key, endpoints);
    endpoints.add(reports, nowMs);
    const skipped = this.#skipped.get(key) ?? new SkippedEndpoints();
    this.#skipped.set(key, skipped);
    const snapshot = this.#runningSnapshotOf(key);
    if (snapshot !== null) skipped.add(reports, snapshot, nowMs);
    const samples = this.#samples.get(key) ?? [];
    const sum = { requests: 0, errors: 0, ...samples.at(-1), atMs: nowMs };
    for (const { totalErrorRequests, totalSuccessfulRequests } of reports.flatMap(
      ({ upstreamLocalityStats }) => upstreamLocalityStats,
    )) {
      sum.requests += Number(totalErrorRequests + totalSuccessfulRequests);
      sum.errors += Number(totalErrorRequests);
    }
    // Limit memory use: a report that comes too early replaces the previous sample.
    const isEarly =
      nowMs - (samples.at(-2)?.atMs ?? nowMs - RECENT_TRAFFIC_MS) < (REPORT_EVERY_SEC * 1_000) / 2;
    const retained = isEarly ? samples.slice(0, -1) : samples;
    // Keep the newest sample outside the window as the baseline.
    const baseline = retained.findLastIndex(({ atMs }) => nowMs - atMs >= RECENT_TRAFFIC_MS);
    this.#samples.set(key, [...retained.slice(Math.max(0, baseline)), sum]);
  }
}
