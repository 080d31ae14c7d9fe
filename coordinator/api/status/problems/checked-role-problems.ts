import { commaList } from "../../../../common/text/name-list.js";
import type { StateView } from "../../../state/model.js";
import { clusterNodes, isActive, primaryClaimants } from "../../../state/state.js";
import type { Problem } from "../../context.js";

const LISTED_CLAIMANTS_MAX = 3;

/** Why a cluster that has a check with `roles` gets no writes. A cluster with no node in rotation is reported elsewhere. */
export function checkedRoleProblems(state: Pick<StateView, "nodes">, cluster: string): Problem[] {
  const claimants = primaryClaimants(state, cluster);
  const [primary] = claimants;
  const problem = (message: string, hint: string): Problem[] => [
    { severity: "error", subject: `cluster ${cluster}`, message, hint },
  ];
  if (claimants.length > 1) {
    const addrs = commaList(claimants.map(({ addr }) => addr).sort(), LISTED_CLAIMANTS_MAX);
    return problem(
      `Split brain: ${claimants.length} nodes report the primary role (${addrs}), so none of them gets writes`,
      "Demote or stop all but one, with the tool that manages the roles",
    );
  }
  if (!clusterNodes(state, cluster).some(isActive)) return [];
  if (primary === undefined)
    return problem(
      "No primary is available: no working node reports the primary role, so writes fail",
      "Start the primary, or promote a replica with the tool that manages the roles",
    );
  if (primary.overlay === null) return [];
  return problem(
    `No primary is available: ${primary.addr} has an override (${primary.overlay.kind}), so writes fail`,
    `Switch over to a replica, or run duckctl nodes enable ${cluster} ${primary.addr}`,
  );
}
