import { counted } from "../../common/text/plural.js";
import { formatTable } from "../../common/text/table.js";
import { CheckFailoverResponseSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { CheckFailoverResponse } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliIo } from "../io.js";
import type { Format } from "./format.js";
import { paintState } from "./paint.js";
import { printOne } from "./print.js";

/** Prints the checklist of `failovers check`: whether an automatic failover would work. */
export function printReadiness(io: CliIo, format: Format, report: CheckFailoverResponse): void {
  printOne({ io, format }, CheckFailoverResponseSchema, report, report.cluster, () =>
    describeReadiness(report, io),
  );
}

function describeReadiness(report: CheckFailoverResponse, io: CliIo): string {
  const { cluster, mode, primary, wouldPromote, items } = report;
  // For a cluster that is not Redis, the checklist has only this item.
  const [only] = items;
  if (items.length === 1 && only?.check === "mode") return `${cluster}: ${only.message}.\n`;
  const count = (result: string): number => items.filter((item) => item.result === result).length;
  const verdict = report.isReady ? "ready" : "not ready";
  const warnings = counted(count("warning"), "warning");
  const rows = items.flatMap(({ check, result, message, hint }) => [
    [paintState(result, io), check, message],
    ...(hint === "" ? [] : [["", "", `try: ${hint}`]]),
  ]);
  return [
    `${cluster} is ${verdict} for automatic failover: ${count("failed")} failed, ${warnings}.`,
    ...(mode === "auto" ? [] : [`Automatic failover is not enabled (failover: ${mode}).`]),
    `Primary: ${primary || "none"}`,
    `Would promote: ${wouldPromote || "none"}`,
    "",
    // No width limit, because truncation would cut off the hint at the end of a line.
    formatTable(["RESULT", "CHECK", "DETAIL"], rows),
  ].join("\n");
}
