import { timestampMs } from "@bufbuild/protobuf/wkt";
import { Option } from "commander";
import type { Command } from "commander";

import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError } from "../../common/errors.js";
import { formatUtcTime } from "../../common/text/time-format.js";
import { NodeSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Node } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { removeWithConfirmation } from "../input/confirm-removal.js";
import { confirmCapacity } from "../input/confirm-capacity.js";
import { describeNode } from "../output/describe-node.js";
import { NODE_LIST, stateName } from "../output/listings.js";
import { nodeCommand, resolveNode, resolveScope, splitNode } from "../input/node-argument.js";
import { durationOption } from "../input/options.js";
import { printData, printList, printOne } from "../output/print.js";
import type { CliSession } from "../client/session.js";
import { addPrimaryCommands } from "./primary.js";
import { watchNodes } from "./watch-nodes.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

const STATES = ["healthy", "degraded", "down", "unknown"] as const;
type ListOptions = { readonly state?: (typeof STATES)[number]; readonly watch?: true };

/** `duckctl nodes`: lists, adds and removes nodes, and sets their overrides (an "intent" in the API). */
export function addNodeCommands(nodes: Command, context: CommandContext): void {
  nodes
    .command("list")
    .alias("ls")
    .argument("[cluster-or-node]")
    .argument("[addr]")
    .description("list nodes")
    .addOption(new Option("--state <state>", "only nodes in this state").choices(STATES))
    .option("-w, --watch", "after listing, print a row whenever a node changes, until Ctrl-C")
    .action((first: string | undefined, second: string | undefined, options: ListOptions, command: Command) =>
      inSession(context, command, async (session) => {
        const scope = await resolveScope(session, first, second);
        const isMatch = (node: Node): boolean =>
          options.state === undefined || stateName(node.state) === options.state;
        if (options.watch === true) return watchNodes(session, scope, isMatch);
        const { nodes } = await session.control.listNodes(scope, session.call);
        printList(session.io, session.format, NODE_LIST, nodes.filter(isMatch));
      }),
    );

  nodeCommand(nodes, "get")
    .description("show one node")
    .action((first: string, second: string | undefined, _options, command: Command) =>
      inSession(context, command, async (session) => showNode(session, first, second)),
    );

  nodes
    .command("add")
    .argument("<cluster>")
    .argument("<addr>", "host:port, [v6]:port or unix:/path")
    .argument("[attributes...]", "NAME=VALUE, for example weight=10 backup=true")
    .description("add a node to a cluster")
    .option("--tag <tag>", "a tag for service discovery; may be repeated", (tag, tags?: string[]) => [
      ...(tags ?? []),
      tag,
    ])
    .option("--if-absent", "succeed if the node already exists with the same attributes and tags")
    .action(
      (
        cluster: string,
        addr: string,
        words: string[],
        options: { ifAbsent?: true; tag?: string[] },
        command: Command,
      ) =>
        inSession(context, command, async (session) => {
          const parsed = splitNode(cluster, addr);
          const { parseAttributes } = await import("../input/attributes.js");
          const response = await session.control.addNode(
            {
              node: { cluster, addr: parsed.addr },
              attributes: parseAttributes(words, session.io),
              tags: options.tag ?? [],
              isIdempotent: options.ifAbsent === true,
            },
            session.call,
          );
          if (options.tag !== undefined && response.node?.tags.length === 0)
            session.io.err(
              "warning: the node has no tags, because the coordinator is too old to store them\n",
            );
          printOutcome(session, response, response.isUnchanged ? "already exists" : "added");
        }),
    );

  nodeCommand(nodes, "remove")
    .alias("rm")
    .description("remove a node from its cluster")
    .option("-y, --yes", "do not ask for confirmation")
    .option("--force", "remove a Redis primary even if no replica can take over")
    .action((first: string, second: string | undefined, options: RemoveOptions, command: Command) =>
      inSession(context, command, (session) => runRemoveNode(session, first, second, options)),
    );

  addPrimaryCommands(nodes, context);

  addIntent(
    "enable",
    "clear any override (disable, drain, maintenance, spare), so that health checks decide again",
    {
      done: "enabled",
      unchanged: "is already enabled",
    },
  );
  addIntent("disable", "take a node out of rotation until it is enabled", {
    done: "disabled",
    unchanged: "is already disabled",
  });
  addIntent("drain", "stop new traffic to a node and let its open connections finish", {
    done: "draining",
    unchanged: "is already draining",
  });
  addIntent("undrain", "stop draining a node", { done: "undrained", unchanged: "is not draining" });
  addIntent("maintenance", "take a node out of rotation for planned work", {
    done: "under maintenance",
    unchanged: "is already under maintenance",
  });
  addIntent("spare", "keep a node in reserve until the cluster has fewer than min_active_nodes", {
    done: "in reserve",
    unchanged: "is already in reserve",
  });

  function addIntent(
    intent: string,
    description: string,
    words: { readonly done: string; readonly unchanged: string },
  ): void {
    const setsOverride = ["disable", "drain", "maintenance", "spare"].includes(intent);
    const command = nodeCommand(nodes, intent).description(description);
    if (setsOverride) {
      command
        .option("--reason <text>", "a reason, shown with the node and in the audit log")
        .addOption(durationOption("--for <duration>", "clear the override after this time, for example 30m"))
        .option("-y, --yes", "do not ask for confirmation");
    }
    command.action((first: string, second: string | undefined, options: IntentOptions, self: Command) =>
      inSession(context, self, async (session) => {
        const node = await resolveNode(session, first, second);
        if (setsOverride)
          await confirmCapacity(session, node, { verb: intent, isAgreed: options.yes === true });
        const response = await session.control.setNodeIntent(
          { node, intent, reason: options.reason ?? "", durationMs: options.for ?? 0 },
          session.call,
        );
        printOutcome(
          session,
          response,
          `${response.isUnchanged ? words.unchanged : words.done}${expiryText(options, response.node)}`,
        );
        if (!setsOverride) warnOfOverride(session, response.node);
      }),
    );
  }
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
  session.io.err(`  try: duckctl nodes enable ${NODE_LIST.name(node)}\n`);
}

export async function showNode(
  session: CliSession,
  first: string,
  second: string | undefined,
): Promise<void> {
  const ref = await resolveNode(session, first, second);
  const { nodes } = await session.control.listNodes(ref, session.call);
  const [node] = nodes;
  if (node === undefined) throw new ClusterduckError("NOT_FOUND", `No node ${ref.cluster}/${ref.addr}`);
  printOne(session.io, session.format, {
    schema: NodeSchema,
    message: node,
    name: NODE_LIST.name(node),
    toText: () => describeNode(node, session.io),
  });
}

type RemoveOptions = { readonly yes?: true; readonly force?: true };

export async function runRemoveNode(
  session: CliSession,
  first: string,
  second: string | undefined,
  options: RemoveOptions,
): Promise<void> {
  const isAgreed = options.yes === true;
  const node = await resolveNode(session, first, second);
  await confirmCapacity(session, node, { verb: "remove", isAgreed });
  const { io, format, control, call } = session;
  const name = `${node.cluster}/${node.addr}`;
  const { index } = await removeWithConfirmation(
    io,
    { subject: `node ${name}`, isAgreed },
    (needsConfirmation) =>
      control.removeNode({ node, isForced: options.force === true, needsConfirmation }, call),
  );
  if (format === "json" || format === "yaml") printData(io, format, { removed: name, index: Number(index) });
  else if (format === "name") io.out(`${name}\n`);
  else io.out(`node ${name} removed (index ${index})\n`);
}

export function printOutcome(
  session: CliSession,
  { node }: { readonly node?: Node | undefined },
  outcome: string,
): void {
  if (node === undefined)
    throw new ClusterduckError("COMMAND_FAILED", "The coordinator's response contains no node");
  printOne(session.io, session.format, {
    schema: NodeSchema,
    message: node,
    name: NODE_LIST.name(node),
    toText: () => `node ${NODE_LIST.name(node)} ${outcome}\n`,
  });
}
