import type { ClusterConfig } from "../../../common/config/model.js";
import type { NodeRecord } from "../../state/model.js";
import type { ControlContext, Problem } from "../context.js";
import { roleAnomalyOf } from "./role-anomaly.js";

/** Failovers that are waiting for an operator, with the reason and the options. */
export function failoverProblems({ name }: ClusterConfig, { failovers }: ControlContext): Problem[] {
  return failovers
    .problemsOf(name)
    .map((problem) => ({ ...problem, severity: "error", subject: `cluster ${name}` }));
}

/** Replicas that do not replicate directly from the primary. A failover would skip them. */
export function replicaProblems(nodes: readonly NodeRecord[], context: ControlContext): Problem[] {
  return nodes.flatMap((node): Problem[] => {
    const anomaly = node.role === "replica" ? roleAnomalyOf(node, context) : null;
    if (anomaly === null || anomaly.remedy === "") return [];
    const subject = `node ${node.cluster}/${node.addr}`;
    return [
      {
        severity: "warning",
        subject,
        message: `Misconfigured: it is a replica ${anomaly.text}`,
        hint: anomaly.remedy,
      },
    ];
  });
}
