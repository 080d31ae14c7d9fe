/** Finds the servers that a scale-down deletes, and removes their agents and nodes afterwards. */
import { withDeadline } from "../../common/async/deadline.js";
import { assertAccepted } from "../../coordinator/replica/replica.js";
import { failoverInProgress } from "../../coordinator/state/failover/failover-records.js";
import { currentPrimary } from "../../coordinator/state/failover/primary.js";
import type { NodeRecord, StateView } from "../../coordinator/state/model.js";
import { clusterConfig, clusterNodes } from "../../coordinator/state/state.js";
import { KubernetesError } from "./api-error.js";
import type { ObjectTask, ServiceTarget, TaskContext } from "./object-task.js";
import { SCALE_RESOURCE } from "./objects.js";
import { beyondScale, podOfNode, podOrdinal } from "./pods.js";
import type { Scale } from "./pods.js";

/** The primary keeps serving meanwhile, but its pod's grace period runs. */
const SCALE_READ_MS = 1_000;

/**
 * Kubernetes stores the new size before it stops a pod, so a fresh read names all servers that stop together. Empty if
 * the size cannot be read.
 */
export async function scaledDownServers(
  { cluster, statefulSet }: Omit<ServiceTarget, "service">,
  { api, replica, clock }: Pick<TaskContext, "api" | "replica" | "clock">,
): Promise<readonly string[]> {
  const read = (signal: AbortSignal): Promise<Scale> => api.get(SCALE_RESOURCE, statefulSet, signal);
  const scale = await withDeadline(clock, SCALE_READ_MS, read).catch(() => null);
  return scale === null ? [] : surplusNodes(replica.state, cluster, scale).map(({ addr }) => addr);
}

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
      const scale = await api.get(SCALE_RESOURCE, statefulSet, signal);
      const surplus = (): readonly NodeRecord[] => surplusNodes(replica.state, cluster, scale);
      for (const { declaredBy: agentId } of surplus()) {
        await confirmLeadership();
        if (agentId === null || !isAgentGone(replica.state, agentId)) continue;
        // The agent's certificate stays valid, so the pod can return with its volume.
        const { result } = await replica.propose(
          { type: "removeAgent", agentId },
          `scale-down of ${statefulSet}`,
        );
        assertAccepted(result);
        logger.info("kubernetes.agent_removed", { cluster, agent: agentId, replicas: scale.spec.replicas });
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

function surplusNodes(state: StateView, cluster: string, { metadata, spec }: Scale): readonly NodeRecord[] {
  const ordinalOf = (node: NodeRecord): number | null => podOrdinal(metadata.name, podOfNode(metadata, node));
  return beyondScale(clusterNodes(state, cluster), ordinalOf, spec.replicas);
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
