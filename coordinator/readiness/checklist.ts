/** Builds the failover checklist of one cluster, as if it had `failover: auto`. Changes nothing. */
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { nodeKey } from "../../common/model/node.js";
import type { FailoverManager } from "../failover/failover-manager.js";
import type { Replica } from "../replica/replica.js";
import type { Fleet } from "../fleet/fleet.js";
import { failoverPolicyOf } from "../state/failover/primary.js";
import type { Inspection } from "./inspect.js";
import type { ReadinessItem } from "./item.js";
import { checkSentinels } from "./sentinel-check.js";
import { serverChecks } from "./server-checks.js";
import { topologyChecks } from "./topology-checks.js";

export type ChecklistSources = {
  readonly replica: Pick<Replica, "state">;
  readonly fleet: Pick<Fleet, "localAgentOf" | "sessions">;
  readonly failovers: Pick<FailoverManager, "assess">;
};

export type Checklist = {
  readonly primary: string | null;
  readonly wouldPromote: string | null;
  readonly items: readonly ReadinessItem[];
};

export async function buildChecklist(
  cluster: ClusterConfig,
  inspection: Inspection,
  { replica, fleet, failovers }: ChecklistSources,
): Promise<Checklist> {
  const { primary, wouldPromote, nodes: assessed, ...assessment } = await failovers.assess(cluster.name);
  const { state } = replica;
  const nodes = assessed.map((node) => {
    const ref = { cluster: cluster.name, addr: node.addr };
    const record = state.nodes.get(nodeKey(ref));
    const registered = state.agents.get(fleet.localAgentOf(ref) ?? record?.declaredBy ?? "");
    // An agent stops fencing when it disconnects, but its loss is committed only after a grace period.
    const isDisconnected =
      registered !== undefined &&
      node.fencing === "agentUnable" &&
      !fleet.sessions().some(({ id, isConnected }) => id === registered.id && isConnected);
    const agent = isDisconnected ? { ...registered, state: "lost" as const } : registered;
    return { ...node, agent, isOut: record?.overlay !== null || record.state === "down" };
  });
  const policy = failoverPolicyOf(state, cluster.name);
  const items = [
    ...topologyChecks(cluster, policy, { ...assessment, primary, wouldPromote, nodes }, inspection),
    ...checkSentinels(cluster, inspection),
    ...serverChecks(cluster, policy, inspection),
  ];
  return { primary, wouldPromote, items };
}
