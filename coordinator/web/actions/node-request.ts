/** The REST request and the duckctl command for an action on a node. */
import type { NodeRef } from "../../../common/model/node.js";
import { duckctlCommand } from "../components/cli-command.js";
import type { CliFlags } from "../components/cli-command.js";
import { apiSend } from "../live/api.js";

export function nodeActionPath({ cluster, addr }: NodeRef, verb: string): string {
  return `nodes/${encodeURIComponent(cluster)}/${encodeURIComponent(addr)}/${verb}`;
}

export function sendNodeAction<Body>(node: NodeRef, verb: string, body: object = {}): Promise<Body> {
  return apiSend(nodeActionPath(node, verb), body);
}

/** `subcommand` is such as "nodes drain". */
export function nodeCommandLine({ cluster, addr }: NodeRef, subcommand: string, flags?: CliFlags): string {
  return duckctlCommand(subcommand, [cluster, addr], flags);
}
