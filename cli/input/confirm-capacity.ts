import { ClusterduckError } from "../../common/errors.js";
import type { NodeRef } from "../../common/model/node.js";
import { counted } from "../../common/text/plural.js";
import type { CliSession } from "../client/session.js";

/**
 * Prompts before fewer than half of a cluster's nodes would remain in rotation. A non-interactive session only gets a
 * warning, so that scripts are not blocked.
 * @throws ClusterduckError COMMAND_FAILED if the answer is not the cluster's name.
 */
export async function confirmCapacity(
  session: CliSession,
  node: NodeRef,
  request: { readonly verb: string; readonly isAgreed: boolean },
): Promise<void> {
  if (request.isAgreed) return;
  const { nodes } = await session.control.listNodes({ cluster: node.cluster }, session.call);
  const isInRotation = nodes.some((each) => each.addr === node.addr && each.active);
  const remaining = nodes.filter((each) => each.active && each.addr !== node.addr).length;
  if (!isInRotation || remaining * 2 >= nodes.length) return;
  const impact = `This leaves ${remaining} of ${counted(nodes.length, "node")} of cluster "${node.cluster}" in rotation`;
  if (session.io.prompt === null) {
    session.io.err(`warning: ${impact}\n`);
    return;
  }
  const answer = await session.io.prompt(
    `${impact}. Type the cluster's name to confirm (${request.verb} ${node.addr}): `,
  );
  if (answer.trim() !== node.cluster) {
    throw new ClusterduckError(
      "COMMAND_FAILED",
      `Cancelled: the answer was not ${JSON.stringify(node.cluster)}`,
    );
  }
}
