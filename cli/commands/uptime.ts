import { timestampDate } from "@bufbuild/protobuf/wkt";
import type { Timestamp } from "@bufbuild/protobuf/wkt";
import type { Command } from "commander";

import { formatPercent } from "../../common/display/percent.js";
import { ClusterduckError } from "../../common/errors.js";
import { isUnimplemented } from "../../common/grpc/status.js";
import { formatAge, formatDuration } from "../../common/text/duration.js";
import { toPlain } from "../../common/wire/plain.js";
import { GetUptimeResponseSchema, UptimeSchema } from "../../proto/gen/clusterduck/v1/history_pb.js";
import type { GetUptimeResponse, Uptime } from "../../proto/gen/clusterduck/v1/history_pb.js";
import type { CliSession } from "../client/session.js";
import { formatCsv } from "../output/csv.js";
import type { CsvCell } from "../output/csv.js";
import { CSV_FORMAT } from "../output/format.js";
import { printData, printList } from "../output/print.js";
import type { Column, Listing } from "../output/print.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

type UptimeOptions = { readonly since: string; readonly until?: string; readonly output: string };

/** `duckctl uptime`: shows the availability of all clusters, or of one cluster and its nodes. */
export function defineUptime(uptime: Command, context: CommandContext): void {
  uptime
    .option("--since <when>", "start of the period: a duration before its end, or a time", "30d")
    .option("--until <time>", "end of the period, for example 2026-03-01T14:30:00Z (default: now)")
    .action((cluster: string | undefined, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const { since, until = "", output } = command.optsWithGlobals<UptimeOptions>();
        const withNodes = cluster !== undefined;
        const response = await session.control
          .getUptime({ cluster: cluster ?? "", withNodes, since, until }, session.call)
          .catch(explainOldCoordinator);
        if (output === CSV_FORMAT) session.io.out(uptimeCsv(response));
        else printUptime(session, response, withNodes);
      }),
    );
}

function explainOldCoordinator(thrown: unknown): never {
  const cause = thrown instanceof ClusterduckError ? thrown.cause : null;
  if (!(cause instanceof ClusterduckError && isUnimplemented(cause))) throw thrown;
  throw new ClusterduckError(
    "VERSION_UNSUPPORTED",
    "Cannot show availability: the coordinator runs an older version, or this is not its gRPC port",
    { cause: thrown, hint: "Upgrade all coordinators; duckctl coordinators list shows their versions" },
  );
}

function printUptime({ io, format }: CliSession, response: GetUptimeResponse, withNodes: boolean): void {
  if (format === "json" || format === "yaml") {
    printData(io, format, toPlain(GetUptimeResponseSchema, response));
    return;
  }
  const rows = [...response.clusters, ...response.nodes];
  if (format !== "name" && rows.length > 0)
    io.err(`Availability from ${toSecond(response.from)} to ${toSecond(response.until)}\n`);
  printList(io, format, uptimeListing(withNodes), rows);
}

function uptimeListing(withNodes: boolean): Listing<typeof UptimeSchema> {
  const node: Column<Uptime> = { header: "NODE", value: ({ addr }) => addr || "(cluster)" };
  return {
    schema: UptimeSchema,
    columns: () => [
      { header: "CLUSTER", value: ({ cluster }) => cluster },
      ...(withNodes ? [node] : []),
      { header: "UPTIME", value: ({ percent }) => (percent === undefined ? "-" : formatPercent(percent)) },
      { header: "DOWN", value: ({ time }) => formatTime(time?.downMs) },
      { header: "OUTAGES", value: ({ incidents }) => String(incidents) },
      { header: "MTTR", value: ({ mttrMs }) => formatTime(mttrMs) },
      { header: "HEALTHY", value: ({ time }) => formatTime(time?.healthyMs), isWide: true },
      { header: "DEGRADED", value: ({ time }) => formatTime(time?.degradedMs) },
      { header: "MAINTENANCE", value: ({ time }) => formatTime(time?.maintenanceMs) },
      { header: "NO-DATA", value: ({ time }) => formatTime(time?.noDataMs) },
    ],
    name: ({ cluster, addr }) => (addr === "" ? cluster : `${cluster}/${addr}`),
    none: "No clusters",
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

function uptimeCsv({ from, until, clusters, nodes }: GetUptimeResponse): string {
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
  };
  const rows = [...clusters, ...nodes].map((row) => Object.values(columns).map((cell) => cell(row)));
  return formatCsv([Object.keys(columns), ...rows]);
}
