import type { Assignment } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ScheduledNode } from "../../common/model/assignment.js";
import type { NodeKey } from "../../common/model/node.js";
import { nodeKey } from "../../common/model/node.js";
import { decodeScheduledNode } from "../../common/wire/assignment.js";
import { fromNodeRef, fromUint64 } from "../../common/wire/values.js";

/** The nodes that one coordinator has assigned to this agent. Revision 0 means none received yet. */
export type ReceivedAssignment = {
  readonly revision: number;
  readonly nodes: ReadonlyMap<NodeKey, ScheduledNode>;
};
export const NO_ASSIGNMENT: ReceivedAssignment = { revision: 0, nodes: new Map() };

/** Applies a full or delta assignment. Null for a delta against another revision. Throws INVALID_ARGUMENT. */
export function applyAssignment(assignment: ReceivedAssignment, wire: Assignment): ReceivedAssignment | null {
  const revision = fromUint64(wire.revision, "the assignment's revision");
  const base = fromUint64(wire.baseRevision, "the assignment's base revision");
  if (!wire.isFull && base !== assignment.revision) return null;
  const nodes = new Map(wire.isFull ? [] : assignment.nodes);
  for (const removed of wire.removed) nodes.delete(nodeKey(fromNodeRef(removed)));
  for (const node of withSharedChecks(wire.nodes.map(decodeScheduledNode)))
    nodes.set(nodeKey(node.node), node);
  return { revision, nodes };
}

/** Makes equal lists of checks one object, so that the nodes of a cluster also share their parsed options. */
export function withSharedChecks(nodes: readonly ScheduledNode[]): readonly ScheduledNode[] {
  const known = new Map<string, ScheduledNode["checks"]>();
  return nodes.map((node) => {
    const text = JSON.stringify(node.checks);
    const checks = known.get(text) ?? node.checks;
    known.set(text, checks);
    return { ...node, checks };
  });
}

export type CoordinatorAssignment = {
  readonly isConnected: boolean;
  readonly assignment: ReceivedAssignment;
};

/**
 * The union of all assignments, or null if none was received. For each node the newest revision wins. Those of
 * disconnected coordinators count only if there are no others, or their nodes would be checked forever.
 */
export function mergeAssignments(
  assignments: readonly CoordinatorAssignment[],
): readonly ScheduledNode[] | null {
  const received = assignments.filter(({ assignment }) => assignment.revision > 0);
  const connected = received.filter(({ isConnected }) => isConnected);
  const effective = connected.length > 0 ? connected : received;
  if (effective.length === 0) return null;
  const byRevision = [...effective].sort((one, other) => one.assignment.revision - other.assignment.revision);
  return [...new Map(byRevision.flatMap(({ assignment }) => [...assignment.nodes])).values()];
}

/** Compares by identity: an incremental assignment keeps the objects of unchanged nodes. */
export function isSameAssignment(before: readonly ScheduledNode[], after: readonly ScheduledNode[]): boolean {
  return before.length === after.length && before.every((node, at) => node === after[at]);
}
