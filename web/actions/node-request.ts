/** The REST request and the duckctl command for an action on a node. */
import { duckctlLine } from "../components/cli-command.js";
import { apiSend } from "../live/api.js";
import type { NodeJson } from "../live/model.js";

type NodeRef = Pick<NodeJson, "cluster" | "addr">;

export function sendNodeAction<Body>(
  { cluster, addr }: NodeRef,
  verb: string,
  body: object = {},
): Promise<Body> {
  return apiSend(`nodes/${encodeURIComponent(cluster)}/${encodeURIComponent(addr)}/${verb}`, body);
}

/** `subcommand` is such as "nodes drain". */
export function nodeCommand(
  { cluster, addr }: NodeRef,
  subcommand: string,
  flags: readonly string[] = [],
): string {
  const isLikeFlag = cluster.startsWith("-") || addr.startsWith("-");
  const args = isLikeFlag ? [...flags, "--", cluster, addr] : [cluster, addr, ...flags];
  return duckctlLine(...subcommand.split(" "), ...args);
}
