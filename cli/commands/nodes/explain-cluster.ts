import { formatCause } from "../../../common/display/cause-text.js";
import { describeCounts, countListedNodes } from "../../../common/display/node-counts.js";
import { readsText, roleRoutingText } from "../../../common/display/role-text.js";
import { ExplainClusterResponseSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ExplainClusterResponse, Node } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliIo } from "../../io.js";
import { age, stateName } from "../../output/listings.js";
import { paint, paintState } from "../../output/paint.js";
import { printOne } from "../../output/print.js";
import type { CliSession } from "../../client/session.js";
import { balancerLines } from "../balancers/balancer-lines.js";

/** Prints which nodes are in rotation and why, the active safeguards, and recent changes. */
export async function explainCluster({ io, format, control, call }: CliSession, name: string): Promise<void> {
  const response = await control.explainCluster({ name }, call);
  printOne({ io, format }, ExplainClusterResponseSchema, response, name, () =>
    formatExplanation(response, io),
  );
}

function formatExplanation(
  { cluster, nodes, protections, balancers, events }: ExplainClusterResponse,
  io: CliIo,
): string {
  if (cluster === undefined) return "";
  const nodeLines = (isActive: boolean) =>
    nodes.filter(({ active }) => active === isActive).map((node) => nodeLine(node, io));
  const proxyLines = balancers.flatMap((balancer) => balancerLines(balancer, io));
  const counts = countListedNodes(nodes.map((node) => ({ ...node, state: stateName(node.state) })));
  const section = (title: string, lines: readonly string[], emptyText = "none"): readonly string[] => [
    "",
    paint(title, "bold", io),
    ...(lines.length === 0 ? [emptyText] : lines).map((line) => `  ${line}`),
  ];
  const changes = events.map(
    (event) =>
      `${age(event.at, io)} ago: ${event.addr === "" || /^(failover|fence)/.test(event.type) ? "" : `${event.addr} `}${event.message}`,
  );
  const lines = [
    `${paint(cluster.name, "bold", io)} (${cluster.type}): ${describeCounts(counts)}`,
    ...section("In rotation", nodeLines(true)),
    ...section("Out of rotation", nodeLines(false)),
    ...section("Safeguards", protections, "none active"),
    ...section("Load balancers", proxyLines),
    ...section("Recent changes", changes),
  ];
  return `${lines.join("\n")}\n`;
}

function nodeLine(node: Node, io: CliIo): string {
  const role = node.role === "" ? "" : ` ${node.role}`;
  const state = `${paintState(stateName(node.state), io)}${role} (for ${age(node.since, io)}): ${formatCause(node.cause)}`;
  const reasons = [node.overlay, node.rotationReason].filter((reason) => reason !== "").join(", ");
  const traffic =
    node.reads === "" ? node.routedRole && roleRoutingText(node.routedRole) : readsText(node.reads);
  const routed = traffic === "" ? "" : `; ${traffic}`;
  return `${node.addr}  ${state}${reasons === "" ? "" : `; ${reasons}`}${routed}`;
}
