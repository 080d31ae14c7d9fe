import { scheduledChecks } from "../../../common/config/node-checks.js";
import { ClusterduckError } from "../../../common/errors.js";
import { outcomeToWire } from "../../../common/wire/observation.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { readNodeRef, requireCluster, requireNode, selectNodes } from "../rpc/arguments.js";
import { checkViews } from "../views/node.js";

export function checkMethods(context: ControlContext): ControlHandlers<"listChecks" | "runCheck"> {
  const { replica, schedule } = context;
  return {
    listChecks: async (request) => ({
      checks: selectNodes(replica.state, request).flatMap((node) => checkViews(node, context)),
    }),

    // Runs a node's checks once from this coordinator, on new connections. The node's state is not affected.
    runCheck: async (request) => {
      const node = requireNode(replica.state, readNodeRef(request.node));
      const cluster = requireCluster(replica.state, node.cluster);
      const checks = scheduledChecks(replica.state.config.value, cluster, node).filter(
        (check) => request.check === "" || check.id === request.check,
      );
      if (checks.length === 0) {
        const names = cluster.checks.map((check) => check.id).join(", ");
        throw new ClusterduckError(
          "NOT_FOUND",
          request.check === ""
            ? `Cluster "${cluster.name}" has no health checks`
            : `No check ${JSON.stringify(request.check)} in cluster "${cluster.name}": it has ${names === "" ? "none" : names}`,
        );
      }
      const scheduled = { node, epoch: node.epoch, clusterType: cluster.type, checks };
      const observations = await Promise.all(
        checks.map(async (check) => {
          let output = "";
          const observation = await schedule.runOnce(scheduled, check, (text) => (output += text));
          return {
            node: { cluster: node.cluster, addr: node.addr },
            check: check.id,
            outcome: outcomeToWire(observation.outcome),
            reason: "reason" in observation ? observation.reason : "",
            detail: "detail" in observation ? observation.detail : "",
            latencyMs: observation.latencyMs,
            attributes: { ...observation.facts },
            warnings: "warnings" in observation ? [...(observation.warnings ?? [])] : [],
            output,
          };
        }),
      );
      return { observations };
    },
  };
}
