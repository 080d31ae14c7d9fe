import { timestampMs } from "@bufbuild/protobuf/wkt";
import { Option } from "commander";
import { tagOption } from "../../../common/daemon/repeated-options.js";

import { formatDuration } from "../../../common/text/duration.js";
import { ClusterduckError } from "../../../common/errors.js";
import { canonicalAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import { formatUtcTime } from "../../../common/text/time-format.js";
import { NodeSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Node } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { describeNode } from "../../output/describe-node.js";
import { NODE_LIST, stateName } from "../../output/listings.js";
import { nodeCommand, resolveNode, resolveScope } from "../../input/node-argument.js";
import { printList, printOne, printResult } from "../../output/print.js";
import type { CliSession } from "../../client/session.js";
import type { AttributeValue } from "../../input/attributes.js";
import { removeWithConfirmation, confirmCapacity } from "../../input/confirm.js";
import type { DuckctlCommand } from "../command.js";
import { addPrimaryCommands } from "../redis/primary.js";
import { watchNodes } from "./watch-nodes.js";

const STATES = ["healthy", "degraded", "down", "unknown"] as const;
type ListOptions = { readonly state?: (typeof STATES)[number]; readonly watch?: true };

/** `duckctl nodes`: lists, adds and removes nodes, and sets their overrides (an "intent" in the API). */
export function addNodeCommands(nodes: DuckctlCommand): void {
  nodes
    .listCommand("list nodes")
    .argument("[cluster-or-node]")
    .argument("[addr]")
    .addOption(new Option("--state <state>", "only nodes in this state").choices(STATES))
    .option("-w, --watch", "after listing, print a row whenever a node changes, until Ctrl-C")
    .sessionAction(
      async (session, first: string | undefined, second: string | undefined, options: ListOptions) => {
        const scope = await resolveScope(session, first, second);
        const isMatch = (node: Node): boolean =>
          options.state === undefined || stateName(node.state) === options.state;
        if (options.watch === true) return watchNodes(session, scope, isMatch);
        const { nodes } = await session.control.listNodes(scope, session.call);
        printList(session, NODE_LIST, nodes.filter(isMatch));
      },
    );

  nodeCommand(nodes, "get").description("show one node").sessionAction(showNode);

  nodes
    .command("add")
    .argument("<cluster>")
    .argument("<addr>", "host:port, [v6]:port or unix:/path")
    .argument(
      "[attributes...]",
      "NAME=VALUE, for example weight=10 backup=true; numbers and booleans keep their type",
    )
    .description("add a node to a cluster")
    .addOption(tagOption())
    .option("--if-absent", "succeed if the node already exists with the same attributes and tags")
    .sessionAction(runAddNode);

  withRemoveAction(
    nodeCommand(nodes, "remove")
      .alias("rm")
      .description("remove a node from its cluster; a Redis primary switches over first"),
  );

  addPrimaryCommands(nodes);

  for (const intent of INTENTS) addIntentCommand(nodes, intent);
}

/** `done` reports the result, after "node NAME". */
type Intent = readonly [name: string, description: string, done: string];

const INTENTS: readonly Intent[] = [
  ["enable", "clear any override (disable, drain, maintenance, spare), damping or ejection", "enabled"],
  ["disable", "take a node out of rotation until it is enabled", "disabled"],
  ["drain", "stop new traffic to a node and let its open connections finish", "draining"],
  ["undrain", "stop draining a node", "undrained"],
  ["maintenance", "take a node out of rotation for planned work", "under maintenance"],
  ["spare", "keep a node in reserve until the cluster has fewer than min_active_nodes", "in reserve"],
];

function addIntentCommand(nodes: DuckctlCommand, [intent, description, done]: Intent): void {
  const unchanged = intent === "undrain" ? "is not draining" : `is already ${done}`;
  const setsOverride = ["disable", "drain", "maintenance", "spare"].includes(intent);
  const command = nodeCommand(nodes, intent).description(description);
  if (setsOverride) {
    command
      .option("--reason <text>", "a reason, shown with the node and in the audit log")
      .durationOption("--for <duration>", "clear the override after this time, for example 30m")
      .option("-y, --yes", "do not ask for confirmation");
  }
  command.sessionAction(
    async (session, first: string, second: string | undefined, options: IntentOptions) => {
      const node = await resolveNode(session, first, second);
      if (setsOverride && options.yes !== true) await confirmCapacity(session, node, intent);
      const request = { node, intent, reason: options.reason ?? "", durationMs: options.for ?? 0 };
      const { node: changed, isUnchanged } = await session.control.setNodeIntent(request, session.call);
      printOutcome(session, changed, `${isUnchanged ? unchanged : done}${expiryText(options, changed)}`);
      if (!setsOverride) warnOfOverride(session, changed);
    },
  );
}

type IntentOptions = { readonly reason?: string; readonly for?: number; readonly yes?: true };

/** Repeats the duration with its unit, because a bare number is milliseconds. */
function expiryText({ for: durationMs = 0 }: IntentOptions, node: Node | undefined): string {
  if (durationMs === 0) return "";
  const nowMs = Date.now();
  const endMs = node?.overlayUntil === undefined ? nowMs : timestampMs(node.overlayUntil);
  return ` for ${formatDuration(durationMs)}, until ${formatUtcTime(endMs, nowMs)}`;
}

/** Warns if an override remains. For example, `undrain` does not end maintenance. */
function warnOfOverride(session: CliSession, node: Node | undefined): void {
  if (node === undefined || node.overlay === "") return;
  const reason = node.overlayReason === "" ? "" : ` (${node.overlayReason})`;
  session.io.err(
    `warning: The node still has an override and receives no traffic: ${node.overlay}${reason}\n`,
  );
  session.io.err(`  try: duckctl nodes enable ${nodeKey(node)}\n`);
}

export async function showNode(session: CliSession, first: string, second?: string): Promise<void> {
  const ref = await resolveNode(session, first, second);
  const { nodes } = await session.control.listNodes(ref, session.call);
  const [node] = nodes;
  if (node === undefined) throw new ClusterduckError("NOT_FOUND", `No node ${ref.cluster}/${ref.addr}`);
  printOne(session, NodeSchema, node, nodeKey(node), () => describeNode(node, session.io));
}

/** @param words Attributes as NAME=VALUE, which override `options.attributes`. */
export async function runAddNode(
  session: CliSession,
  cluster: string,
  addr: string,
  words: string[],
  options: { ifAbsent?: true; tag?: string[]; attributes?: Record<string, AttributeValue> },
): Promise<void> {
  const { parseAttributes } = await import("../../input/attributes.js");
  const request = {
    node: { cluster, addr: canonicalAddress(addr) },
    attributes: { ...options.attributes, ...parseAttributes(words, session.io) },
    tags: options.tag ?? [],
    isIdempotent: options.ifAbsent === true,
  };
  const { node, isUnchanged } = await session.control.addNode(request, session.call);
  if (options.tag !== undefined && node?.tags.length === 0)
    session.io.err("warning: the node has no tags, because the coordinator is too old to store them\n");
  printOutcome(session, node, isUnchanged ? "already exists" : "added");
}

type RemoveOptions = { readonly yes?: true; readonly force?: true };

/** Makes a command remove the node that its arguments name. */
export function withRemoveAction(command: DuckctlCommand): void {
  command
    .option("-y, --yes", "do not ask for confirmation")
    .option("--force", "remove a Redis primary even if no replica can take over")
    .sessionAction(async (session, first: string, second: string | undefined, options: RemoveOptions) => {
      const { io, control, call } = session;
      const isAgreed = options.yes === true;
      const node = await resolveNode(session, first, second);
      if (!isAgreed) await confirmCapacity(session, node, "remove");
      const name = nodeKey(node);
      const remove = (needsConfirmation: boolean) =>
        control.removeNode({ node, isForced: options.force === true, needsConfirmation }, call);
      const { index } = await removeWithConfirmation(io, { subject: `node ${name}`, isAgreed }, remove);
      printResult(
        session,
        { removed: name, index: Number(index) },
        name,
        `node ${name} removed (index ${index})`,
      );
    });
}

function printOutcome(session: CliSession, node: Node | undefined, outcome: string): void {
  if (node === undefined)
    throw new ClusterduckError("COMMAND_FAILED", "The coordinator's response contains no node");
  printOne(session, NodeSchema, node, nodeKey(node), () => `node ${nodeKey(node)} ${outcome}\n`);
}
