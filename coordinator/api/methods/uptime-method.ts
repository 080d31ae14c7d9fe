/** The control method that reports the availability of clusters and nodes. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { ClusterduckError, invalidArgument } from "../../../common/errors.js";
import { canonicalAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import { parsePeriod } from "../../../common/text/period.js";
import { counted } from "../../../common/text/plural.js";
import type { GetUptimeRequest, UptimeSchema } from "../../../proto/gen/clusterduck/v1/history_pb.js";
import { withGap } from "../../state/availability/gaps.js";
import { availabilityReport } from "../../state/availability/report.js";
import type { AvailabilityReport, MsByStatus } from "../../state/availability/report.js";
import type { StateView } from "../../state/model.js";
import { allAddrs } from "../../state/state.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { requireFeature } from "../rpc/propose.js";
import { selectedClusters } from "../rpc/arguments.js";

const MAX_UPTIME_BUCKETS = 200;
/** Rows times buckets. This many take about 6 MB as JSON. */
const MAX_RESPONSE_BUCKETS = 60_000;

export function uptimeMethod(context: ControlContext): ControlHandlers["getUptime"] {
  const { replica, clock } = context;
  return async (request, { who }) => {
    await requireFeature(context, "availability", "the availability history");
    const { state } = replica;
    const nowMs = Math.round(clock.wallMs());
    const period = parsePeriod({ since: request.since || "24h", until: request.until }, nowMs);
    const clusters = selectedClusters(state, request, who.clusters);
    const nodes = selectedNodes(state, clusters, request);
    assertResponseSize(clusters.length + nodes.length, request.buckets);
    const unconfirmed = { fromMs: context.unconfirmedSinceMs?.() ?? nowMs, untilMs: nowMs, term: state.term };
    const query = { ...period, nowMs, buckets: request.buckets, gaps: withGap(state.dataGaps, unconfirmed) };
    return {
      from: timestampFromMs(period.fromMs),
      until: timestampFromMs(period.untilMs),
      clusters: clusters.map((cluster) =>
        uptimeView({ cluster, addr: "" }, availabilityReport(state.clusterAvailability.get(cluster), query)),
      ),
      nodes: nodes.map((node) =>
        uptimeView(node, availabilityReport(state.nodeAvailability.get(nodeKey(node)), query)),
      ),
    };
  };
}

function selectedNodes(state: StateView, clusters: readonly string[], request: GetUptimeRequest): NodeRef[] {
  if (request.addrs.length > 0 && request.cluster === "")
    throw new ClusterduckError("INVALID_ARGUMENT", "Cannot select nodes by addrs without a cluster");
  const addrs = [...new Set(request.addrs.map(canonicalAddress))];
  return clusters
    .flatMap((cluster) =>
      (request.withNodes ? allAddrs(state, cluster) : addrs).map((addr) => ({ cluster, addr })),
    )
    .filter((node) => state.nodes.has(nodeKey(node)));
}

function assertResponseSize(rows: number, buckets: number): void {
  if (buckets > MAX_UPTIME_BUCKETS)
    throw invalidArgument(`buckets ${buckets}`, `at most ${MAX_UPTIME_BUCKETS}`);
  if (rows * buckets <= MAX_RESPONSE_BUCKETS) return;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Cannot return ${counted(buckets, "bucket")} for each of ${rows} clusters and nodes: the limit is ${MAX_RESPONSE_BUCKETS} buckets in total`,
    {
      hint: `Request at most ${counted(Math.floor(MAX_RESPONSE_BUCKETS / rows), "bucket")}, or fewer rows with clusters or addrs`,
    },
  );
}

function uptimeView(
  { cluster, addr }: NodeRef,
  { percent, time, unknownMs, outages, mttrMs, buckets }: AvailabilityReport,
): MessageInitShape<typeof UptimeSchema> {
  return {
    cluster,
    addr,
    ...(percent === null ? {} : { percent }),
    time: timeView(time),
    unknownMs,
    incidents: outages,
    ...(mttrMs === null ? {} : { mttrMs }),
    buckets: buckets.map(timeView),
  };
}

function timeView({ healthy, degraded, down, maintenance, noData }: MsByStatus) {
  return {
    healthyMs: healthy,
    degradedMs: degraded,
    downMs: down,
    maintenanceMs: maintenance,
    noDataMs: noData,
  };
}
