import type { Command } from "commander";

import { ClusterduckError } from "../../common/errors.js";
import type { AttributeValue } from "../input/attributes.js";
import { entityTree, formatTree, leafPaths, subtree } from "../output/entity-tree.js";
import { splitNode } from "../input/node-argument.js";
import { printData } from "../output/print.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";
import { printOutcome, runRemoveNode, showNode } from "./nodes.js";

/* Commands of the original clusterduck, such as `insert-node`, kept for existing users and scripts. */

export function defineInsertNode(insertNode: Command, context: CommandContext): void {
  insertNode
    .argument("<cluster>")
    .argument("<node>", 'an address, or {"addr": "host:port", "weight": 10}')
    .argument("[attributes...]", "NAME=VALUE")
    .action((cluster: string, node: string, words: string[], _options, command: Command) =>
      inSession(context, command, async (session) => {
        const { addr, attributes } = parseNode(node);
        const { parseAttributes } = await import("../input/attributes.js");
        const response = await session.control.addNode(
          {
            node: { cluster, addr: splitNode(cluster, addr).addr },
            attributes: { ...attributes, ...parseAttributes(words, session.io) },
          },
          session.call,
        );
        printOutcome(session, response, "added");
      }),
    );
}

export function defineDeleteNode(deleteNode: Command, context: CommandContext): void {
  deleteNode
    .option("-y, --yes", "do not ask for confirmation")
    .option("--force", "remove a Redis primary even if no replica can take over")
    .action((cluster: string, addr: string, options: { yes?: true; force?: true }, command: Command) =>
      inSession(context, command, (session) => runRemoveNode(session, cluster, addr, options)),
    );
}

export function defineNodeInfo(nodeInfo: Command, context: CommandContext): void {
  nodeInfo.action((cluster: string, addr: string, _options, command: Command) =>
    inSession(context, command, (session) => showNode(session, cluster, addr)),
  );
}

export function defineLs(ls: Command, context: CommandContext): void {
  ls.argument(
    "[path...]",
    "for example clusters web nodes, or clusters/web/nodes; -o name prints paths",
  ).action((path: string[], _options, command: Command) =>
    inSession(context, command, async (session) => {
      const { io, format } = session;
      const { tree, at } = subtree(await entityTree(session), path);
      if (format === "json" || format === "yaml") printData(io, format, tree);
      else if (format === "name") for (const each of leafPaths(tree, at)) io.out(`${each}\n`);
      else io.out(formatTree(tree));
    }),
  );
}

export function defineEdit(edit: Command, context: CommandContext): void {
  edit.action(async (_options, command: Command) => {
    const { editConfig } = await import("./config.js");
    await inSession(context, command, editConfig);
  });
}

/** Parses an address or a JSON node. @throws ClusterduckError INVALID_ARGUMENT for invalid JSON or no `addr`. */
function parseNode(text: string): { addr: string; attributes: Record<string, AttributeValue> } {
  if (!text.trimStart().startsWith("{")) return { addr: text, attributes: {} };
  try {
    const { addr, ...attributes } = JSON.parse(text) as Record<string, AttributeValue>;
    if (typeof addr === "string") return { addr, attributes };
  } catch {
    // Malformed JSON gets the same error as a missing `addr`.
  }
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Invalid node ${JSON.stringify(text)}: expected an address or JSON like {"addr": "10.0.0.1:80", "weight": 10}`,
  );
}
