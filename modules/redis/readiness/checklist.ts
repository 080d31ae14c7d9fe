/** Builds the failover checklist of one cluster, as if it had `failover: auto`. Changes nothing. */
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { nodeKey } from "../../../common/model/node.js";
import type { FailoverManager } from "../failover/failover-manager.js";
import type { Fleet } from "../../../coordinator/fleet/fleet.js";
import type { Replica } from "../../../coordinator/replica/replica.js";
import { failoverPolicyOf } from "../../../coordinator/state/failover/policy.js";
import { SAVE_ACL } from "../../../common/redis/save-hints.js";
import type { Inspection } from "./inspect.js";
import type { ReadinessItem, CheckFinding } from "./item.js";
import { STOP_SENTINELS_HINT } from "../failover/reports/problems.js";
import { advice, blocker, passed, warning } from "./item.js";
import { serverChecks } from "./server-checks.js";
import { toleranceChecks } from "./tolerance-checks.js";
import { topologyChecks } from "./topology-checks.js";

export type ChecklistSources = {
  readonly replica: Pick<Replica, "state">;
  readonly fleet: Pick<Fleet, "localAgentOf" | "sessions">;
  readonly failovers: Pick<FailoverManager, "assess" | "problemsOf">;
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
    ...toleranceChecks(cluster.name, assessment),
    ...checkSentinels(cluster, inspection),
    ...checkServers(cluster, policy, inspection),
  ];
  // The checks above predict a failover. If one is due and needs the operator, the cluster is not ready, whatever they found.
  const isDown = state.nodes.get(nodeKey({ cluster: cluster.name, addr: primary ?? "" }))?.state === "down";
  const obstacle = failovers
    .problemsOf(cluster.name)
    .find(({ severity, isFallback }) => severity !== "warning" && isFallback !== true);
  if (isDown && obstacle !== undefined && items.every(({ result }) => result !== "failed"))
    items.unshift({
      ...blocker(obstacle.message, obstacle.hint),
      check: "blocked",
      nodes: [],
      isInStatus: false,
    });
  return { primary, wouldPromote: assessment.missingProof == null ? wouldPromote : null, items };
}

/** An inspection serves several checklists. */
const serverItems = new WeakMap<
  Inspection,
  { readonly cluster: ClusterConfig; readonly items: readonly ReadinessItem[] }
>();

function checkServers(
  cluster: ClusterConfig,
  policy: FailoverPolicy,
  inspection: Inspection,
): readonly ReadinessItem[] {
  const known = serverItems.get(inspection);
  if (known?.cluster === cluster) return known.items;
  const items = serverChecks(cluster, policy, inspection);
  serverItems.set(inspection, { cluster, items });
  return items;
}

// The readiness check that exactly one system handles failover. Pure.

export function checkSentinels(cluster: ClusterConfig, inspection: Inspection): ReadinessItem[] {
  const finding = findingOf(cluster, inspection);
  return finding === null ? [] : [{ ...finding, check: "sentinel", nodes: [] }];
}

function findingOf(
  { failover, failoverPolicy }: ClusterConfig,
  { sentinels, servers }: Inspection,
): CheckFinding | null {
  switch (sentinels.kind) {
    case "found": {
      const who = sentinels.address === null ? "A Sentinel" : `The Sentinel at ${sentinels.address}`;
      const hint = `duckctl sentinels adopt ${sentinels.address ?? "SENTINEL"}`;
      if (failover === "auto" && failoverPolicy?.externalPrimary !== undefined)
        return warning(
          `${who} monitors these servers, and must not do so after the cutover from ${failoverPolicy.externalPrimary}`,
          STOP_SENTINELS_HINT,
        );
      if (failover === "auto")
        return blocker(
          `${who} still manages these servers. Two systems that fail over can promote different replicas and lose writes`,
          `Set \`failover: observe\` to leave them to Sentinel, or take them over: ${hint}`,
        );
      return failover === undefined
        ? advice(`${who} manages these servers, and must stop before \`failover: auto\` is set`, hint)
        : passed("sentinel", `${who} handles failover now`);
    }
    case "none":
      if (failover !== "observe") return passed("sentinel", "No Sentinel monitors the nodes");
      return warning(
        "No Sentinel monitors these servers, and `failover: observe` does not replace a failed primary",
        "Check that the Sentinels run and can log in, or set `failover: auto`",
      );
    case "denied": {
      // Applications rarely subscribe on every server, but Sentinels always do.
      const isLikely =
        servers.length > 1 && servers.every(({ helloSubscribers }) => helloSubscribers === null);
      const allow = `ACL SETUSER ${servers[0]?.user}`;
      return (failover === "auto" && isLikely ? warning : advice)(
        "A Sentinel may manage these servers: they have subscribers, and the ACL forbids checking who they are",
        // Redis rejects the whole command if it adds a channel to a user that has all channels.
        `On every node, run \`${allow} +subscribe\`. Unless the user has allchannels, also run \`${allow} &__sentinel__:hello\`. ${SAVE_ACL}`,
      );
    }
    case "unknown":
      return null;
  }
}
