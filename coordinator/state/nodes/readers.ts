/** Who is offered to readers, by the committed state. Sentinel replies, load balancers and discovery all use it. */
import { primaryRecord } from "../failover/primary.js";
import type { NodeRecord, StateView } from "../model.js";
import { heldStateOf } from "../state.js";

/** Whether a node other than the primary has the data. Its health and overrides may still keep readers away. */
export function mayServeReads(state: Pick<StateView, "failovers">, node: NodeRecord): boolean {
  if (node.readObjection !== undefined) return false;
  switch (node.role) {
    case "replica":
      return true;
    case "primary": {
      // A switchover leaves the former primary in sync, before a health check reports its new role.
      const record = primaryRecord(state, node.cluster);
      return record?.from === node.addr && node.cutIndex < (record.end.index ?? 0);
    }
    case null:
      // A node can be healthy without a role only if its checks report none. They are then the only evidence.
      return heldStateOf(node) === "healthy" && node.standby === "";
  }
}
