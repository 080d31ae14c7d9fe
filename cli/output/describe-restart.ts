import { formatDuration } from "../../common/text/duration.js";
import { counted } from "../../common/text/plural.js";
import { formatTable } from "../../common/text/table.js";
import { RestartSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Restart, RestartedNode } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { formatTimestamp } from "./print.js";
import type { Listing } from "./print.js";

export const RESTART_LIST: Listing<typeof RestartSchema> = {
  schema: RestartSchema,
  name: ({ cluster }) => cluster,
  none: "No rolling restarts are recorded",
  columns: () => ({
    ID: ({ id }) => id,
    CLUSTER: ({ cluster }) => cluster,
    COMMAND: ({ command }) => command,
    STATUS: ({ status }) => status,
    RESTARTED: (restart) => `${countIn(restart, "done")} of ${restart.nodes.length}`,
    STARTED: ({ startedAt }) => formatTimestamp(startedAt),
    BY: { wide: ({ by }) => by },
    NOTE: ({ problem, reason }) => problem || reason,
  }),
};

/** The settings of a rolling restart, a table of its nodes, and the output of failed commands. */
export function describeRestart(restart: Restart): string {
  const { command, parallel, drainTimeoutMs, healthTimeoutMs, problem, nodes } = restart;
  const timeouts = `drain timeout ${formatDuration(drainTimeoutMs)}, health timeout ${formatDuration(healthTimeoutMs)}`;
  const rows = nodes.map((node) => [node.addr, node.agent || "-", node.phase, detailOf(node)]);
  return [
    summarizeRestart(restart),
    `Command "${command}", ${counted(parallel, "node")} at a time, ${timeouts}\n`,
    problem === "" ? "" : `Problem: ${problem}\n`,
    formatTable(["NODE", "AGENT", "PHASE", "DETAIL"], rows),
    failedOutputs(restart),
  ].join("");
}

export function summarizeRestart(restart: Restart): string {
  const { cluster, status, nodes } = restart;
  const skipped = countIn(restart, "skipped");
  const progress = `${countIn(restart, "done")} of ${counted(nodes.length, "node")} restarted`;
  const counts = status === "planned" ? "" : `: ${progress}${skipped === 0 ? "" : `, ${skipped} skipped`}`;
  return `rolling restart of ${cluster} is ${status}${counts}\n`;
}

/** One line of progress. */
export function describeRestartedNode(node: RestartedNode): string {
  const detail = detailOf(node);
  return `${node.addr}: ${node.phase}${detail === "" ? "" : ` (${detail})`}\n`;
}

export function failedOutputs({ nodes }: Restart): string {
  return nodes
    .filter(({ outputTail }) => outputTail.trim() !== "")
    .map(({ addr, outputTail }) => `Output on ${addr}:\n${outputTail.trimEnd().replaceAll(/^/gm, "  ")}\n`)
    .join("");
}

function detailOf({ detail, formerAddr }: RestartedNode): string {
  return [detail, formerAddr === "" ? "" : `moved from ${formerAddr}`]
    .filter((part) => part !== "")
    .join("; ");
}

function countIn({ nodes }: Restart, phase: string): number {
  return nodes.filter((node) => node.phase === phase).length;
}
