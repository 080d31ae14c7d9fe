import { ClusterduckError, invalidArgument } from "../../common/errors.js";
import { canonicalAddress } from "../../common/model/address.js";
import type { NodeRef } from "../../common/model/node.js";
import type { CliSession } from "../client/session.js";
import type { DuckctlCommand } from "../commands/command.js";

/**
 * Resolves `web 10.0.0.1:80`, `web/10.0.0.1:80`, or a bare address that only one cluster has.
 * @throws ClusterduckError INVALID_ARGUMENT, NOT_FOUND
 */
export async function resolveNode(session: CliSession, first: string, second?: string): Promise<NodeRef> {
  if (second === undefined && !isNodeText(first))
    throw invalidArgument(
      `node ${JSON.stringify(first)}`,
      "CLUSTER ADDR, CLUSTER/ADDR, or ADDR alone",
      "duckctl nodes list -o name",
    );
  const parsed = splitNode(first, second);
  if (parsed.cluster !== null) return { cluster: parsed.cluster, addr: parsed.addr };
  const { nodes } = await session.control.listNodes({ addr: parsed.addr }, session.call);
  const [only] = nodes;
  if (only !== undefined && nodes.length === 1) return { cluster: only.cluster, addr: only.addr };
  if (only === undefined) {
    throw new ClusterduckError("NOT_FOUND", `No node ${JSON.stringify(parsed.addr)} in any cluster`, {
      hint: "duckctl nodes list",
    });
  }
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Node ${JSON.stringify(parsed.addr)} is in several clusters: use ${nodes.map((node) => `${node.cluster}/${node.addr}`).join(" or ")}`,
  );
}

/**
 * Resolves a list filter: everything, a cluster, or one node. An empty field matches all.
 * @throws ClusterduckError like `resolveNode`.
 */
export async function resolveScope(session: CliSession, first?: string, second?: string): Promise<NodeRef> {
  if (first === undefined) return { cluster: "", addr: "" };
  if (second === undefined && !isNodeText(first)) return { cluster: first, addr: "" };
  return resolveNode(session, first, second);
}

/** `web/10.0.0.1:80` and `10.0.0.1:80` are nodes, `web` is a cluster. */
function isNodeText(text: string): boolean {
  return /[:/]/.test(text);
}

/** Parses a node argument. `cluster` is null for a bare address. @throws ClusterduckError INVALID_ARGUMENT */
export function splitNode(first: string, second?: string): { cluster: string | null; addr: string } {
  if (second !== undefined) return { cluster: first, addr: canonicalAddress(second) };
  const match = /^([^/:]+)\/(.+)$/s.exec(first);
  if (match?.[1] !== undefined && match[2] !== undefined) {
    return { cluster: match[1], addr: canonicalAddress(match[2]) };
  }
  return { cluster: null, addr: canonicalAddress(first) };
}

const NODE_HELP = "Name a node as CLUSTER ADDR, CLUSTER/ADDR, or just ADDR if only one cluster has it.";

/** Adds a subcommand whose arguments name one node, for `resolveNode`. */
export function nodeCommand(parent: DuckctlCommand, name: string): DuckctlCommand {
  return parent
    .command(name)
    .argument("<cluster-or-node>")
    .argument("[addr]")
    .addHelpText("after", `\n${NODE_HELP}`);
}
