/** A configuration that removes a cluster and lists its primary in a new one renames it. Failover continues unchanged. */
import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey } from "../../../common/model/node.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import { clusterConfig, clusterNodes } from "../state.js";
import { clusterFailovers } from "./failover-records.js";
import { primaryRecord } from "./primary.js";

/**
 * Moves the failover records, and what the nodes and their agents have done so far, to the new name.
 * @param added The clusters that the configuration has just added, whose nodes exist already.
 */
export function followRename(context: ApplyContext, former: string, added: readonly string[]): void {
  const { state } = context;
  const addr = primaryRecord(state, former)?.to;
  if (addr === undefined || !allows(state, "unattendedFailover")) return;
  const cluster = added.find(
    (name) =>
      clusterConfig(state, name)?.failover === "auto" && state.nodes.has(nodeKey({ cluster: name, addr })),
  );
  if (cluster === undefined) return;
  for (const record of Array.from(clusterFailovers(state, former))) {
    state.failovers.delete(record.id);
    state.failovers.set(record.id, { ...record, cluster });
  }
  const keys = new Map<NodeKey, NodeKey>();
  for (const node of clusterNodes(state, cluster)) {
    const before = state.nodes.get(nodeKey({ cluster: former, addr: node.addr }));
    if (before?.hasJoined !== true) continue;
    context.replaceNode({ ...node, hasJoined: true });
    keys.set(nodeKey(before), nodeKey(node));
  }
  const renamed = (guards: readonly NodeKey[]): NodeKey[] => guards.map((key) => keys.get(key) ?? key);
  for (const agent of state.agents.values()) {
    const { guards, formerGuards } = agent;
    state.agents.set(agent.id, {
      ...agent,
      ...(guards && { guards: renamed(guards) }),
      ...(formerGuards && { formerGuards: renamed(formerGuards) }),
    });
  }
}
