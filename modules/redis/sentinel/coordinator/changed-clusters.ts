import type { Command } from "../../../../coordinator/state/commands.js";
import type { StateView } from "../../../../coordinator/state/model.js";

/**
 * The only clusters whose nodes or failover records an applied command has changed. Null if it may have changed any. A
 * mass failure commits hundreds of these commands, so their listeners must not visit every cluster.
 */
export function clustersChangedBy(
  state: Pick<StateView, "failovers">,
  command: Command,
): readonly string[] | null {
  if (command.type === "cut") return command.transitions.map(({ node }) => node.cluster);
  if (command.type === "beginFailover" || command.type === "reviewFence") return [command.cluster];
  if (command.type === "noteFence") return [command.fence.node.cluster];
  if (command.type !== "endFailover" && command.type !== "noteFailover") return null;
  const record = state.failovers.get(command.id);
  return record === undefined ? null : [record.cluster];
}
