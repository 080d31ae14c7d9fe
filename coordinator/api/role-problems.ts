import type { ClusterConfig } from "../../common/config/model.js";
import type { NodeRecord } from "../state/model.js";
import { listed } from "../state/state.js";
import type { ControlContext, Problem } from "./context.js";
import { oddityOf } from "./role-words.js";

/** Where failover waits for the operator, with the reason and the choices. */
export function failoverProblems({ name }: ClusterConfig, { failovers }: ControlContext): Problem[] {
  return failovers
    .problemsOf(name)
    .map((problem) => ({ ...problem, severity: "error", subject: `cluster ${name}` }));
}

/** Nobody would keep these from taking writes, should they be cut off. */
export function guardProblems(
  { name, failover }: ClusterConfig,
  nodes: readonly NodeRecord[],
  { fleet }: ControlContext,
): Problem[] {
  if (failover !== "auto" || nodes.length < 2) return [];
  const alone = nodes.filter((node) => fleet.agentBeside(node) === null).map(({ addr }) => addr);
  if (alone.length === 0) return [];
  const message = `No agent runs on the host of ${listed(alone)}: as a primary, it is replaced unattended only when it has certainly died`;
  return [{ severity: "warning", subject: `cluster ${name}`, message, hint: "Start duck-agent there" }];
}

/** Replicas that get their data from elsewhere than from the primary: a failover would pass them by. */
export function replicaProblems(nodes: readonly NodeRecord[], context: ControlContext): Problem[] {
  return nodes.flatMap((node): Problem[] => {
    const oddity = node.role === "replica" ? oddityOf(node, context) : null;
    if (oddity === null || oddity.remedy === "") return [];
    const subject = `node ${node.cluster}/${node.addr}`;
    return [{ severity: "warning", subject, message: `A replica ${oddity.words}`, hint: oddity.remedy }];
  });
}
