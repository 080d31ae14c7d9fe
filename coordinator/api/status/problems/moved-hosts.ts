/** Finds nodes that are still registered at an address that their agent's host has lost. */
import { parseAddress } from "../../../../common/model/address.js";
import { nodeKey } from "../../../../common/model/node.js";
import { canonicalHost } from "../../../fleet/agent-location.js";
import type { AgentSession } from "../../../fleet/fleet.js";
import type { NodeRecord } from "../../../state/model.js";
import { quoteList } from "../../../state/state.js";
import type { ControlContext, Problem } from "../../context.js";

type Context = Pick<ControlContext, "replica" | "fleet">;

/**
 * The nodes at a former address, by agent ID. An address may also move to another host on purpose, as a virtual IP
 * does. So a node that the agent does not declare counts only while it is not healthy and has no other local agent.
 */
export function nodesAtFormerAddresses(
  { replica, fleet }: Context,
  sessions: readonly AgentSession[],
): ReadonlyMap<string, readonly NodeRecord[]> {
  const formerOwners = new Map<string, string[]>();
  for (const { id, isConnected, formerAddresses = [] } of sessions)
    for (const address of isConnected ? formerAddresses : [])
      append(formerOwners, canonicalHost(address), id);
  const found = new Map<string, NodeRecord[]>();
  if (formerOwners.size === 0) return found;
  for (const node of replica.state.nodes.values())
    for (const id of formerOwners.get(hostOf(node)) ?? [])
      if (node.declaredBy === id || (node.state !== "healthy" && fleet.localAgentOf(node) === null))
        append(found, id, node);
  return found;
}

export function movedHostProblems(context: Context): Problem[] {
  const sessions = context.fleet.sessions();
  const found = nodesAtFormerAddresses(context, sessions);
  return sessions.flatMap(({ id, addresses = [] }) => {
    const nodes = found.get(id);
    if (nodes === undefined) return [];
    const former = [...new Set(nodes.map(hostOf))].join(", ");
    const change =
      addresses.length === 0
        ? `The host has lost its address ${former}`
        : `The host's address has changed from ${former} to ${addresses.join(", ")}`;
    return {
      severity: "warning",
      subject: `agent ${id}`,
      message: `${change}, but ${quoteList(nodes.map(nodeKey))} ${nodes.length === 1 ? "is" : "are"} still registered at the old address`,
      consequence: "Health checks and traffic go to the old address",
      hint: nodes.every(({ declaredBy }) => declaredBy === id)
        ? "Change the address under agent.nodes in the agent's configuration file, then reload the agent"
        : "Replace the nodes where they were added: in the configuration, or with duckctl nodes add and duckctl nodes remove",
    };
  });
}

function hostOf({ addr }: NodeRecord): string {
  const address = parseAddress(addr);
  return address.kind === "unix" ? "" : canonicalHost(address.host);
}

function append<Value>(groups: Map<string, Value[]>, key: string, value: Value): void {
  const group = groups.get(key);
  if (group === undefined) groups.set(key, [value]);
  else group.push(value);
}
