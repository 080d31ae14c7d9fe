import { timestampDate } from "@bufbuild/protobuf/wkt";

import { formatCause } from "../../common/display/cause-text.js";
import { formatRole } from "../../common/display/role-text.js";
import type { Node } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliIo } from "../io.js";
import { age, formatValue, stateName } from "./listings.js";
import { paintState } from "./paint.js";

/** Formats a node as `Label: value` lines. */
export function describeNode(node: Node, io: CliIo): string {
  const until =
    node.overlayUntil === undefined ? "" : ` until ${timestampDate(node.overlayUntil).toISOString()}`;
  const causes = [node.overlay, node.rotationReason].filter((cause) => cause !== "").join(": ");
  const reason = causes === "" ? "" : ` (${causes})`;
  const fields: readonly (readonly [string, string])[] = [
    ["Node", `${node.cluster}/${node.addr}`],
    ["State", `${paintState(stateName(node.state), io)} for ${age(node.since, io)}`],
    ["Cause", formatCause(node.cause)],
    ["Decision", node.cutIndex === 0n ? "none yet" : `index ${node.cutIndex}`],
    ["Role", formatRole(node) || "-"],
    ["Rotation", `${node.rotation} for ${age(node.rotationSince, io)}${reason}${until}`],
    ["Checked by", node.agent === "" ? "coordinators (no local agent)" : `agent ${node.agent}`],
    ["Latency", node.latencyMs === 0 ? "-" : `${node.latencyMs.toFixed(2)} ms`],
    ["Source", node.source],
    ...Object.entries(node.attributes ?? {}).map(
      ([name, value]) => [`  ${name}`, formatValue(value)] as const,
    ),
    ...node.tags.map((tag) => ["Tag", tag] as const),
    ...node.warnings.map((warning) => ["Warning", warning] as const),
  ];
  const lines = fields.map(([name, value]) => `${`${name}:`.padEnd(14)}${value}`);
  const factLines = Object.entries(node.facts).map(([name, value]) => `  ${name}: ${value}`);
  return `${[...lines, ...(factLines.length > 0 ? ["Facts:", ...factLines.sort()] : [])].join("\n")}\n`;
}
