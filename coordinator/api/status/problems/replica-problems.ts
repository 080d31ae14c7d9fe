import { nodeKey } from "../../../../common/model/node.js";
import type { NodeRecord } from "../../../state/model.js";
import type { ControlContext, Problem } from "../../context.js";
import { roleAnomalyOf } from "../role-anomaly.js";
import { isReporting } from "../../../state/state.js";

/** Replicas that do not replicate directly from the primary. A failover would skip them. */
export function replicaProblems(nodes: readonly NodeRecord[], context: ControlContext): Problem[] {
  return nodes.flatMap((node): Problem[] => {
    const anomaly = node.role === "replica" && isReporting(node) ? roleAnomalyOf(node, context) : null;
    if (anomaly === null || anomaly.remedy === "") return [];
    const message = `Misconfigured: it is a replica ${anomaly.text}`;
    const hint = `If it does not belong to this cluster: duckctl nodes remove ${node.cluster} ${node.addr}. Otherwise attach it to the primary, which erases any data that the primary lacks: ${anomaly.remedy}`;
    return [{ severity: "warning", subject: `node ${nodeKey(node)}`, message, hint }];
  });
}
