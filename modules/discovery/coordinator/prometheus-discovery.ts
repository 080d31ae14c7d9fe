import { setImmediate as nextTurn } from "node:timers/promises";

import { ClusterduckError } from "../../../common/errors.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { Caller } from "../../../common/auth/roles.js";
import { targetGroupsOf } from "./prometheus-targets.js";
import type { ControlContext } from "../../../coordinator/api/context.js";
import { requireVisibleCluster } from "../../../coordinator/api/rpc/arguments.js";

/** Nodes per turn of the event loop, so that a large list does not delay decisions. */
const BATCH = 500;

/** Serves `/sd/prometheus`: the nodes of all clusters that the caller may see, for `http_sd_configs`. */
export async function prometheusTargetsJson(
  named: string,
  caller: Caller,
  context: ControlContext,
): Promise<string> {
  const { state } = context.replica;
  // Prometheus keeps its targets after an error, but drops them all for an empty list.
  if (state.config.revision === 0)
    throw new ClusterduckError("UNREACHABLE", "This coordinator has not received the configuration yet", {
      hint: "Try again, or ask another coordinator",
    });
  if (named !== "") requireVisibleCluster(caller, context, named);
  const allowed = caller.clusters;
  const clusters = Object.values(state.config.value.clusters).filter(
    ({ name }) => (named === "" || name === named) && (allowed === null || allowed.includes(name)),
  );
  const options = {
    isGuest: caller.role === "guest",
    secretValues: context.secrets.variableValues,
    localAgentOf: (node: NodeRef) => context.fleet.localAgentOf(node),
  };
  const groups: string[] = [];
  for (const cluster of clusters)
    for (const group of targetGroupsOf(state, cluster, options))
      if (groups.push(JSON.stringify(group)) % BATCH === 0) await nextTurn();
  return `[${groups.join(",")}]`;
}
