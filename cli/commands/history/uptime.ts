import { timestampDate, timestampMs } from "@bufbuild/protobuf/wkt";
import type { Timestamp } from "@bufbuild/protobuf/wkt";

import { formatPercent } from "../../../common/display/percent.js";
import { ClusterduckError } from "../../../common/errors.js";
import { isUnimplemented } from "../../../common/grpc/status.js";
import { nodeKey } from "../../../common/model/node.js";
import { DAY_MS, formatAge, formatDuration } from "../../../common/text/duration.js";
import { formatBytes } from "../../../common/text/format-bytes.js";
import { toPlain } from "../../../common/wire/plain.js";
import { GetUptimeResponseSchema, UptimeSchema } from "../../../proto/gen/clusterduck/v1/history_pb.js";
import type {
  GetUptimeResponse,
  Measurements,
  Uptime,
} from "../../../proto/gen/clusterduck/v1/history_pb.js";
import type { CliSession } from "../../client/session.js";
import { formatCsv } from "../../output/csv.js";
import type { CsvCell } from "../../output/csv.js";
import { CSV_FORMAT } from "../../output/format.js";
import { printData, printList } from "../../output/print.js";
import type { Listing, Columns } from "../../output/print.js";
import type { DuckctlCommand } from "../command.js";

type UptimeOptions = { readonly since: string; readonly until?: string; readonly output: string };
/** Finds the latency and lag of a row. Null if they are not available for the period. */
type MeasurementsOf = ((row: Uptime) => Measurements | undefined) | null;

/** `duckctl uptime`: shows the availability of all clusters, or of one cluster and its nodes. */
export function defineUptime(uptime: DuckctlCommand): void {
  uptime
    .details(
      "Percentages are rounded down. UNKNOWN is the part of NO-DATA that may hide downtime. P50 and P99 (check latency) and LAG (current replication lag) are not available with --until.",
    )
    .option("--since <when>", "start of the period: a duration before its end, or a time", "30d")
    .option("--until <time>", "end of the period, for example 2026-03-01T14:30:00Z (default: now)")
    .sessionAction(async (session, cluster?: string) => {
      const { since, until = "", output } = uptime.optsWithGlobals<UptimeOptions>();
      const withNodes = cluster !== undefined;
      const response = await session.control
        .getUptime({ cluster: cluster ?? "", withNodes, since, until }, session.call)
        .catch(explainOldCoordinator);
      // Latency and lag are available only for a period that ends now.
      const measured = until === "" ? await readMeasurements(session, cluster ?? "", response) : null;
      if (output === CSV_FORMAT) session.io.out(uptimeCsv(response, measured));
      else printUptime(session, response, withNodes, measured);
    });
}

async function readMeasurements(
  { control, call }: CliSession,
  cluster: string,
  { from, until }: GetUptimeResponse,
): Promise<MeasurementsOf> {
  if (from === undefined || until === undefined) return null;
  const lengthMs = Math.min(Math.max(timestampMs(until) - timestampMs(from), 1_000), 90 * DAY_MS);
  const request = { cluster, since: `${lengthMs}ms`, withNodes: cluster !== "", withoutPoints: true };
  try {
    const { clusters, nodes } = await control.getMeasurements(request, call);
    const byKey = new Map([...clusters, ...nodes].map((each) => [nodeKey(each), each]));
    return (row) => byKey.get(nodeKey(row));
  } catch (thrown) {
    if (isUnknownMethod(thrown)) return null;
    throw thrown;
  }
}

function isUnknownMethod(thrown: unknown): boolean {
  const cause = thrown instanceof ClusterduckError ? thrown.cause : null;
  return cause instanceof ClusterduckError && isUnimplemented(cause);
}

function explainOldCoordinator(thrown: unknown): never {
  if (!isUnknownMethod(thrown)) throw thrown;
  throw new ClusterduckError(
    "VERSION_UNSUPPORTED",
    "Cannot show availability: the coordinator runs an older version, or this is not its gRPC port",
    { cause: thrown, hint: "Upgrade all coordinators; duckctl coordinators list shows their versions" },
  );
}

function printUptime(
  { io, format }: CliSession,
  response: GetUptimeResponse,
  withNodes: boolean,
  measured: MeasurementsOf,
): void {
  if (format === "json" || format === "yaml") {
    const plainRow = (row: Uptime) => {
      const { latencyP50Ms = null, latencyP99Ms = null, lagBytes = null } = measured?.(row) ?? {};
      return { ...toPlain(UptimeSchema, row), latencyP50Ms, latencyP99Ms, lagBytes };
    };
    printData(io, format, {
      ...toPlain(GetUptimeResponseSchema, { ...response, clusters: [], nodes: [] }),
      clusters: response.clusters.map(plainRow),
      nodes: response.nodes.map(plainRow),
    });
    return;
  }
  const rows = [...response.clusters, ...response.nodes];
  if (format !== "name" && rows.length > 0)
    io.err(`Availability from ${toSecond(response.from)} to ${toSecond(response.until)}\n`);
  printList({ io, format }, uptimeListing(withNodes, measured), rows);
}

function uptimeListing(withNodes: boolean, measured: MeasurementsOf): Listing<typeof UptimeSchema> {
  return {
    schema: UptimeSchema,
    columns: () => ({
      CLUSTER: ({ cluster }) => cluster,
      ...(withNodes && { NODE: ({ addr }: Uptime) => addr || "(cluster)" }),
      UPTIME: ({ percent }) => (percent === undefined ? "-" : formatPercent(percent)),
      DOWN: ({ time }) => formatTime(time?.downMs),
      OUTAGES: ({ incidents }) => String(incidents),
      MTTR: ({ mttrMs }) => formatTime(mttrMs),
      UNKNOWN: ({ unknownMs }) => formatTime(unknownMs),
      HEALTHY: { wide: ({ time }) => formatTime(time?.healthyMs) },
      DEGRADED: ({ time }) => formatTime(time?.degradedMs),
      MAINTENANCE: ({ time }) => formatTime(time?.maintenanceMs),
      "NO-DATA": ({ time }) => formatTime(time?.noDataMs),
      ...(measured && measurementColumns(measured)),
    }),
    name: ({ cluster, addr }) => (addr === "" ? cluster : `${cluster}/${addr}`),
    none: "No clusters",
  };
}

function measurementColumns(measured: NonNullable<MeasurementsOf>): Columns<Uptime> {
  const latency = (ms: number | undefined): string =>
    ms === undefined ? "-" : `${Number(ms.toPrecision(2))}ms`;
  const lag = (bytes: number | undefined): string => (bytes === undefined ? "-" : formatBytes(bytes));
  return {
    P50: (row) => latency(measured(row)?.latencyP50Ms),
    P99: (row) => latency(measured(row)?.latencyP99Ms),
    LAG: (row) => lag(measured(row)?.lagBytes),
  };
}

/** A switchover takes milliseconds, which must not look like no downtime. */
function formatTime(durationMs: number | undefined): string {
  if (durationMs === undefined) return "-";
  return durationMs < 1_000 ? formatDuration(durationMs) : formatAge(durationMs);
}

function toSecond(time: Timestamp | undefined): string {
  return isoTime(time).replace(/\.\d{3}Z$/, "Z");
}

function isoTime(time: Timestamp | undefined): string {
  return time === undefined ? "" : timestampDate(time).toISOString();
}

function uptimeCsv({ from, until, clusters, nodes }: GetUptimeResponse, measured: MeasurementsOf): string {
  const seconds = (durationMs: number | undefined): CsvCell =>
    durationMs === undefined ? null : durationMs / 1_000;
  const columns: Readonly<Record<string, (row: Uptime) => CsvCell>> = {
    cluster: ({ cluster }) => cluster,
    node: ({ addr }) => addr,
    from: () => isoTime(from),
    until: () => isoTime(until),
    uptime_percent: ({ percent }) => percent ?? null,
    healthy_seconds: ({ time }) => seconds(time?.healthyMs),
    degraded_seconds: ({ time }) => seconds(time?.degradedMs),
    down_seconds: ({ time }) => seconds(time?.downMs),
    maintenance_seconds: ({ time }) => seconds(time?.maintenanceMs),
    no_data_seconds: ({ time }) => seconds(time?.noDataMs),
    outages: ({ incidents }) => incidents,
    mttr_seconds: ({ mttrMs }) => seconds(mttrMs),
    latency_p50_ms: (row) => measured?.(row)?.latencyP50Ms ?? null,
    latency_p99_ms: (row) => measured?.(row)?.latencyP99Ms ?? null,
    lag_bytes: (row) => measured?.(row)?.lagBytes ?? null,
    unknown_seconds: ({ unknownMs }) => seconds(unknownMs),
  };
  const rows = [...clusters, ...nodes].map((row) => Object.values(columns).map((cell) => cell(row)));
  return formatCsv([Object.keys(columns), ...rows]);
}
