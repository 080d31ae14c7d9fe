import { Option } from "commander";

import { formatAge } from "../../common/text/duration.js";
import { counted } from "../../common/text/plural.js";
import { toPlain } from "../../common/wire/plain.js";
import { GetStatusResponseSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { GetStatusResponse, Problem } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { EXIT } from "../../common/exit-code.js";
import type { CliIo } from "../io.js";
import { dataAgeOf } from "../output/data-age.js";
import { AGENT_LIST, BALANCER_LIST, CLUSTER_LIST, age, perProxy } from "../output/listings.js";
import type { Listing } from "../output/print.js";
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import { oneLine } from "../../common/text/sanitize.js";
import { paint, paintState } from "../output/paint.js";
import { formatRows, printOne, printStreamed } from "../output/print.js";
import type { CliSession } from "../client/session.js";
import { watchAndShow } from "../output/watch.js";
import { COORDINATOR_LIST } from "./coordinators.js";
import type { CommandContext, DuckctlCommand } from "./command.js";

const FAILOVERS_SHOWN = 5;

export function defineStatus(status: DuckctlCommand, context: CommandContext): void {
  status
    .details("Counts of healthy nodes exclude spares and nodes with an override; the table counts all nodes.")
    .option("-w, --watch", "refresh on every event, until Ctrl-C")
    .addOption(
      new Option("--check", `exit with code ${EXIT.degraded} if any problem is an error`).conflicts("watch"),
    )
    .sessionAction(async (session, options: { watch?: true; check?: true }) => {
      if (options.watch === true) {
        await watchStatus(session);
        return;
      }
      const status = await session.control.getStatus({}, session.call);
      printOne(session, GetStatusResponseSchema, status, status.clusterId, () =>
        describeStatus(status, session.io),
      );
      const hasError = status.problems.some((problem) => problem.severity === "error");
      if (options.check === true && hasError) context.exit(EXIT.degraded);
    });
}

function watchStatus(session: CliSession): Promise<void> {
  const { io, format, call } = session;
  return watchAndShow(session, async () => {
    const status = await session.control.getStatus({}, call);
    if (format === "json" || format === "yaml") {
      printStreamed(io, format, toPlain(GetStatusResponseSchema, status));
    } else {
      io.clear();
      io.out(describeStatus(status, io));
    }
    return status.appliedIndex;
  });
}

function describeStatus(status: GetStatusResponse, io: CliIo): string {
  const leader = status.leaderId === "" ? paint("no leader", "red", io) : `leader ${status.leaderId}`;
  const staleNote = status.leaderId === "" ? `Showing stale ${dataAgeOf(status, io)}\n` : "";
  const headline = status.headline === "" ? "" : `${paint(status.headline, "bold", io)}\n`;
  const head =
    headline +
    `clusterduck ${status.version}, coordinator ${status.coordinatorId}, ${leader}, term ${status.term}, ` +
    `index ${status.appliedIndex}, up ${formatAge(status.uptimeSeconds * 1000)}\n${staleNote}`;
  const sections = [
    formatSection("Clusters", CLUSTER_LIST, status.clusters, io),
    formatSection("Load balancers", BALANCER_LIST, perProxy(status.balancers), io),
    formatSection("Agents", AGENT_LIST, status.agents, io),
    // A single coordinator is already named in the header.
    status.coordinators.length < 2
      ? ""
      : formatSection("Coordinators", COORDINATOR_LIST, status.coordinators, io),
  ];
  return [head, describeProblems(status.problems, io), recentFailovers(status, io), ...sections]
    .filter((text) => text !== "")
    .join("\n");
}

function recentFailovers({ recentFailovers: all }: GetStatusResponse, io: CliIo): string {
  if (all.length === 0) return "";
  const lines = all.slice(0, FAILOVERS_SHOWN).map(({ text }) => oneLine(text));
  const more = all.length > FAILOVERS_SHOWN ? ["Earlier failovers: duckctl failovers list"] : [];
  return [paint("Recent failovers", "bold", io), ...lines, ...more, ""].join("\n");
}

function describeProblems(problems: readonly Problem[], io: CliIo): string {
  if (problems.length === 0) return `${paint("No problems", "green", io)}\n`;
  const counts = ["error", "warning"].flatMap((severity) => {
    const count = problems.filter((each) => each.severity === severity).length;
    return count === 0 ? [] : [counted(count, severity)];
  });
  const lines = problems.flatMap(({ severity, subject, message, since, consequence, hint }) => [
    `${paintState(severity, io)}: ${subject}: ${message}${since === undefined ? "" : ` (for ${age(since, io)})`}`,
    ...(consequence === "" ? [] : [`    ${consequence}`]),
    ...(hint === "" ? [] : [`    try: ${hint}`]),
  ]);
  return [paint(`Problems (${counts.join(", ")})`, "bold", io), ...lines, ""].join("\n");
}

function formatSection<Desc extends DescMessage>(
  title: string,
  listing: Listing<Desc>,
  rows: readonly MessageShape<Desc>[],
  io: CliIo,
): string {
  return rows.length === 0
    ? ""
    : `${paint(title, "bold", io)}\n${formatRows({ io, format: "table" }, listing, rows)}`;
}
