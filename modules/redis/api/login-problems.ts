import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { LOGIN_WARNINGS, isLoginFailure } from "../../../common/redis/login-failure.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import type { ControlContext, Problem } from "../../../coordinator/api/context.js";
import { listAddresses } from "../../../common/text/name-list.js";

/** Health checks whose login fails on every Redis server, or on a primary that automatic failover has to protect. */
export function checkLoginProblems(
  { name, failover }: ClusterConfig,
  nodes: readonly NodeRecord[],
  { knowledge }: ControlContext,
): Problem[] {
  const isAuto = failover === "auto";
  const { missing, failed, unneeded } = LOGIN_WARNINGS;
  // The check tolerates a server without a password, but a replica that sends one cannot replicate from it.
  const prefixes = [missing, failed, ...(isAuto ? [unneeded] : [])];
  const causeOf = (node: NodeRecord): string | undefined => {
    const evidence = knowledge.currentEvidenceOf(node);
    if (evidence.length === 0) return undefined;
    // Only the nearest observer checks continuously. The reports of the others outlast a repair.
    const rejected = evidence.find((each) => each.observer === evidence[0]?.observer && isLoginFailure(each));
    if (rejected !== undefined) return `${rejected.detail} (reported by ${rejected.observer})`;
    return knowledge.warningsOf(node).find((text) => prefixes.some((prefix) => text.includes(prefix)));
  };
  const failing = nodes.filter((node) => causeOf(node) !== undefined);
  // The state of the other nodes is an error already.
  const example = failing.find(({ state }) => state === "healthy" || state === "degraded");
  const isSevere =
    failing.length === nodes.length || (isAuto && failing.some(({ role }) => role === "primary"));
  if (example === undefined || !isSevere) return [];
  return [
    {
      severity: "error",
      subject: `cluster ${name}`,
      message: `The health check's login fails on ${listAddresses(failing)}: ${causeOf(example)}`,
      consequence: isAuto ? "Automatic failover may not work" : "Failures of these nodes may go unnoticed",
      hint: `Give the servers, the agents and the coordinators matching passwords and TLS settings. For details: duckctl explain ${name} ${example.addr}`,
    },
  ];
}
