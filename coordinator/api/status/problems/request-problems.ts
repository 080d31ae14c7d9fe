import { failedRequestsText, requestEvidenceText } from "../../../../common/display/request-text.js";
import { groupBy } from "../../../../common/group-by.js";
import { outlierEvidenceOf } from "../../../state/nodes/request-failures.js";
import { sharedErrorsConditions } from "../../../state/tier/conditions.js";
import type { ControlContext, Problem } from "../../context.js";
import { outlierHandlingText } from "../../views/request-failures.js";
import { sinceField } from "../since-field.js";
import { listAddresses } from "../../../../common/text/name-list.js";

/** Reports requests that fail on nodes that pass their checks. */
export function requestProblems(context: ControlContext): Problem[] {
  const shared = sharedErrorsConditions(context.replica.state).map((condition): Problem => ({
    severity: "warning",
    subject: `cluster ${condition.cluster}`,
    message: `Health checks pass, but across the cluster, ${failedRequestsText(condition)}`,
    consequence: "No node leaves rotation for errors that all nodes share",
    hint: "Search the application's log for a failing dependency, a bad release or a client that sends bad requests",
    ...sinceField(condition.sinceMs),
  }));
  return [...outlierProblems(context), ...shared];
}

function outlierProblems(context: ControlContext): Problem[] {
  const outliers = [...context.replica.state.nodes.values()].flatMap((node) => {
    const failures = node.overlay === null ? outlierEvidenceOf(node) : undefined;
    return failures === undefined ? [] : { node, failures };
  });
  const groups = groupBy(
    outliers,
    ({ node, failures }) => `${node.cluster} ${failures.phase} ${failures.obstacle}`,
  );
  return [...groups.values()].map((group) => {
    const [{ node, failures }] = group;
    const { cluster, addr } = node;
    const evidence = requestEvidenceText(failures);
    const remedy =
      failures.phase === "ejected"
        ? `After a repair, end the ejection: duckctl nodes enable ${cluster} ${addr}. `
        : "";
    const problem = {
      severity: failures.phase === "trial" ? "warning" : "error",
      consequence: outlierHandlingText(node, failures, context),
      hint: `Search the server's log for the errors. ${remedy}For details: duckctl explain ${cluster} ${addr}`,
      ...sinceField(failures.sinceMs),
    } as const;
    if (group.length === 1)
      return {
        ...problem,
        subject: `node ${cluster}/${addr}`,
        message: `passes its checks, but ${evidence}`,
      };
    const addresses = listAddresses(group.map((each) => each.node));
    const message = `${group.length} nodes pass their checks but fail requests (${addresses}). On ${addr}, ${evidence}`;
    return { ...problem, subject: `cluster ${cluster}`, message };
  });
}
