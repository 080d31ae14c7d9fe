/** Remembers the servers that leave a cluster, so that another cluster does not promote one beside its primary. */
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import { MAX_FORMER_NODES } from "../bounds.js";
import { allows } from "../features.js";
import type { State } from "../state.js";
import { primaryRecord } from "./primary.js";

/** A node that has not been checked yet may be a replica too. */
export function noteFormerNode(state: State, { cluster, addr }: NodeRef): void {
  const [node, record] = [state.nodes.get(nodeKey({ cluster, addr })), primaryRecord(state, cluster)];
  const mayBeMember = node?.hasJoined === true || node?.state === "unknown";
  if (record === undefined || !mayBeMember || !allows(state, "unattendedFailover")) return;
  const others = (record.formerNodes ?? []).filter((each) => each !== addr);
  state.failovers.set(record.id, { ...record, formerNodes: [...others, addr].slice(-MAX_FORMER_NODES) });
}
