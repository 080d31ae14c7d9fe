/** Removes the agents and nodes of pods that a scale-down has deleted. */
import { assertAccepted } from "../state/context.js";
import { failoverInProgress } from "../state/failover/failovers.js";
import { currentPrimary } from "../state/failover/primary.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { clusterConfig, clusterNodes } from "../state/state.js";
import { KubernetesError } from "./api-error.js";
import type { ObjectTask, ServiceTarget, TaskContext } from "./object-task.js";
import { SCALE_RESOURCE } from "./objects.js";
import { beyondScale, podOfNode, podOrdinal } from "./pods.js";

export function serverScaling(
  { cluster, statefulSet }: Omit<ServiceTarget, "service">,
  { api, replica, confirmLeadership, logger }: TaskContext,
): ObjectTask {
  return {
    object: `StatefulSet ${statefulSet}`,
    cluster,
    impact: () => ({
      severity: "warning",
      consequence: "Servers that a scale-down deletes stay listed as down",
    }),
    reconcile: async (signal) => {
      const { metadata, spec } = await api.get(SCALE_RESOURCE, statefulSet, signal);
      const ordinalOf = (node: NodeRecord) => podOrdinal(metadata.name, podOfNode(metadata, node));
      const surplus = (): readonly NodeRecord[] =>
        beyondScale(clusterNodes(replica.state, cluster), ordinalOf, spec.replicas);
      for (const { declaredBy: agentId } of surplus()) {
        await confirmLeadership();
        if (agentId === null || !isAgentGone(replica.state, agentId)) continue;
        // The agent's certificate stays valid, so the pod can return with its volume.
        const { result } = await replica.propose(
          { type: "removeAgent", agentId },
          `scale-down of ${statefulSet}`,
        );
        assertAccepted(result);
        logger.info("kubernetes.agent_removed", { cluster, agent: agentId, replicas: spec.replicas });
      }
      const primary = currentPrimary(replica.state, cluster)?.node;
      if (primary?.state === "down" && surplus().includes(primary))
        throw new KubernetesError(
          `The scale-down deleted the primary, ${primary.addr}, and no replica has replaced it`,
          "Scale the StatefulSet up again, and wait until its pods are ready",
        );
    },
  };
}

/** While a cluster has no working primary, any of its servers may hold the newest data, so all of them stay. */
function isAgentGone(state: StateView, agentId: string): boolean {
  if (state.agents.get(agentId)?.state !== "lost") return false;
  return [...state.nodes.values()]
    .filter(({ declaredBy }) => declaredBy === agentId)
    .every((node) => {
      const primary = currentPrimary(state, node.cluster);
      const needsPrimary = clusterConfig(state, node.cluster)?.failover === "auto";
      const isStable =
        (primary?.isServing ?? !needsPrimary) && failoverInProgress(state, node.cluster) === undefined;
      return (
        isStable && primary?.node.addr !== node.addr && (node.state === "down" || node.state === "unknown")
      );
    });
}
