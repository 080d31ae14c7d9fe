import type { ClusterConfig } from "../../../common/config/model.js";
import type { NodeRecord } from "../../state/model.js";
import type { ControlContext, Problem } from "../context.js";
import { oddityOf } from "./role-text.js";

/** Where failover waits for the operator, with the reason and the choices. */
export function failoverProblems({ name }: ClusterConfig, { failovers }: ControlContext): Problem[] {
  return failovers
    .problemsOf(name)
    .map((problem) => ({ ...problem, severity: "error", subject: `cluster ${name}` }));
}

/** Replicas that get their data from elsewhere than from the primary: a failover would pass them by. */
export function replicaProblems(nodes: readonly NodeRecord[], context: ControlContext): Problem[] {
  return nodes.flatMap((node): Problem[] => {
    const oddity = node.role === "replica" ? oddityOf(node, context) : null;
    if (oddity === null || oddity.remedy === "") return [];
    const subject = `node ${node.cluster}/${node.addr}`;
    return [
      {
        severity: "warning",
        subject,
        message: `Misconfigured: it is a replica ${oddity.words}`,
        hint: oddity.remedy,
      },
    ];
  });
}
