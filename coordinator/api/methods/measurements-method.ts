/** The control method that returns check latency and replication lag, as this coordinator saw them. */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { canonicalAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import { parseDuration } from "../../../common/text/duration.js";
import { outcomeToWire } from "../../../common/wire/observation.js";
import type {
  GetMeasurementsRequest,
  MeasurementsSchema,
} from "../../../proto/gen/clusterduck/v1/history_pb.js";
import type { MeasuredSubject } from "../../measurements/measurement-store.js";
import {
  MEASURED_PERIOD_MAX_MS,
  percentilesIn,
  periodEndingAt,
  pointsIn,
} from "../../measurements/period.js";
import type { StateView } from "../../state/model.js";
import { allAddrs } from "../../state/state.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { selectedClusters } from "../rpc/arguments.js";

type Context = Pick<ControlContext, "measurements" | "clock"> & {
  readonly replica: { readonly state: StateView };
};
type View = MessageInitShape<typeof MeasurementsSchema>;

/** A response has points for at most this many clusters and this many nodes. */
const DETAILED_MAX = 100;
/** A large request lets health checks and Raft run after this many series. */
const SERIES_PER_TURN = 200;

export function measurementsMethod(context: Context): ControlHandlers["getMeasurements"] {
  return async (request, { who }) => {
    const { state } = context.replica;
    const lengthMs = parseSince(request.since);
    const names = selectedClusters(state, request, who.clusters);
    const named = namedAddrs(state, request);
    const nodes = names.flatMap((cluster) =>
      (request.withNodes ? allAddrs(state, cluster) : [...named]).map((addr) => ({ cluster, addr })),
    );
    const isDetailed = ({ addr }: MeasuredSubject): boolean =>
      !request.withoutPoints && (addr === "" ? names.length <= DETAILED_MAX : named.has(addr));
    const untilMs = context.clock.wallMs();
    const views: View[] = [];
    for (const subject of [...names.map((cluster) => ({ cluster, addr: "" })), ...nodes]) {
      views.push(viewOf(context, subject, { lengthMs, isDetailed: isDetailed(subject) }));
      if (views.length % SERIES_PER_TURN === 0) await nextTurn();
    }
    return {
      from: timestampFromMs(Math.round(untilMs - lengthMs)),
      until: timestampFromMs(Math.round(untilMs)),
      stepMs: periodEndingAt(untilMs, lengthMs).stepMs,
      clusters: views.slice(0, names.length),
      nodes: views.slice(names.length),
    };
  };
}

function parseSince(since: string): number {
  try {
    return parseDuration(since === "" ? "24h" : since, { minMs: 1_000, maxMs: MEASURED_PERIOD_MAX_MS });
  } catch (cause) {
    throw new ClusterduckError("INVALID_ARGUMENT", `Invalid since: ${messageOf(cause)}`, { cause });
  }
}

/** The nodes in `addrs` that exist. */
function namedAddrs(state: StateView, { cluster, addrs }: GetMeasurementsRequest): ReadonlySet<string> {
  if (addrs.length > 0 && cluster === "")
    throw new ClusterduckError("INVALID_ARGUMENT", "addrs requires cluster: name the cluster of these nodes");
  if (addrs.length > DETAILED_MAX) {
    const message = `addrs has ${addrs.length} addresses, expected at most ${DETAILED_MAX}`;
    throw new ClusterduckError("INVALID_ARGUMENT", message, {
      hint: "Send several requests, or set withNodes for the summaries of all nodes",
    });
  }
  return new Set(addrs.map(canonicalAddress).filter((addr) => state.nodes.has(nodeKey({ cluster, addr }))));
}

function viewOf(
  { measurements, clock }: Context,
  subject: MeasuredSubject,
  { lengthMs, isDetailed }: { readonly lengthMs: number; readonly isDetailed: boolean },
): View {
  // Read for each series: after a pause, an earlier time would look to the series like a clock that was set back.
  const nowMs = clock.wallMs();
  const series = measurements.seriesOf(subject, nowMs);
  if (series === undefined) return subject;
  const period = periodEndingAt(nowMs, lengthMs);
  const summary = {
    ...subject,
    ...percentilesIn(series, period),
    lagBytes: measurements.lagBytesOf(subject),
  };
  if (!isDetailed) return summary;
  const monotonicToWallMs = nowMs - clock.monotonicMs();
  return {
    ...summary,
    points: pointsIn(series, period).map(({ atMs, ...point }) => ({ at: timestampFromMs(atMs), ...point })),
    recentChecks: measurements.recentChecksOf(subject).map(({ takenAtMs, outcome, ...result }) => ({
      at: timestampFromMs(Math.round(takenAtMs + monotonicToWallMs)),
      outcome: outcomeToWire(outcome),
      ...result,
    })),
  };
}
