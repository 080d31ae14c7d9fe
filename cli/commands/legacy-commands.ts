import { invalidArgument } from "../../common/errors.js";
import type { AttributeValue } from "../input/attributes.js";
import { entityTree, formatTree, leafPaths, subtree } from "../output/entity-tree.js";
import { printData } from "../output/print.js";
import type { DuckctlCommand } from "./command.js";
import { showNode, runAddNode, withRemoveAction } from "./nodes/nodes.js";

/* Commands of the original clusterduck, such as `insert-node`, kept for existing users and scripts. */

export function defineInsertNode(insertNode: DuckctlCommand): void {
  insertNode
    .argument("<cluster>")
    .argument("<node>", 'an address, or {"addr": "host:port", "weight": 10}')
    .argument("[attributes...]", "NAME=VALUE")
    .sessionAction(async (session, cluster: string, node: string, words: string[]) => {
      const { addr, attributes } = parseNode(node);
      await runAddNode(session, cluster, addr, words, { attributes });
    });
}

export function defineDeleteNode(deleteNode: DuckctlCommand): void {
  withRemoveAction(deleteNode);
}

export function defineNodeInfo(nodeInfo: DuckctlCommand): void {
  nodeInfo.sessionAction(showNode);
}

export function defineLs(ls: DuckctlCommand): void {
  ls.argument(
    "[path...]",
    "for example clusters web nodes, or clusters/web/nodes; -o name prints paths",
  ).sessionAction(async (session, path: string[]) => {
    const { io, format } = session;
    const { tree, at } = subtree(await entityTree(session), path);
    if (format === "json" || format === "yaml") printData(io, format, tree);
    else if (format === "name") for (const each of leafPaths(tree, at)) io.out(`${each}\n`);
    else io.out(formatTree(tree));
  });
}

export function defineEdit(edit: DuckctlCommand): void {
  edit.sessionAction(async (session) => (await import("./config.js")).editConfig(session));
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
  throw invalidArgument(
    `node ${JSON.stringify(text)}`,
    'an address or JSON like {"addr": "10.0.0.1:80", "weight": 10}',
  );
}
