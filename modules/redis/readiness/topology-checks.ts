/** The readiness checks that follow from replication and from the agents. Pure. */
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { formatDuration } from "../../../common/text/duration.js";
import { commandCounts } from "../../../common/redis/info-text.js";
import type { Assessment } from "../failover/reports/assessment.js";
import type { AgentRecord } from "../../../coordinator/state/model.js";
import { BEFORE_REWRITE, SAVE_ACL, SET_AND_SAVE } from "../../../common/redis/save-hints.js";
import type { Inspection } from "./inspect.js";
import { AFFECTED, advice, checkEach, blocker, passed, warning } from "./item.js";
import type { CheckFinding, ReadinessItem } from "./item.js";

export type Topology = Omit<Assessment, "nodes"> & { readonly nodes: readonly TopologyNode[] };

type TopologyNode = Assessment["nodes"][number] & {
  /** The agent on its host. */
  readonly agent: Pick<AgentRecord, "id" | "state"> | undefined;
  /** The node is down, or an operator has taken it out of rotation. Status reports that already. */
  readonly isOut: boolean;
};

export function topologyChecks(
  cluster: ClusterConfig,
  policy: FailoverPolicy,
  topology: Topology,
  inspection: Inspection,
): ReadinessItem[] {
  // The failover loop reports this in the status, with the progress of the move.
  if (topology.primary === policy.externalPrimary) {
    const finding = blocker(
      `The primary ${topology.primary} is external, so there is no automatic failover`,
      "Cut over when the replicas are in sync. For the command, see: duckctl status",
    );
    return [{ ...finding, check: "replicas", nodes: [], isInStatus: false }];
  }
  const inUse = topology.nodes.filter(({ addr, isOut }) => !isOut || addr === topology.primary);
  const withAgent = inUse.filter(({ fencing, isOut }) => fencing === "agent" && !isOut);
  const items = [
    ...checkReplicas(cluster, topology, inspection),
    ...checkEach(
      "fencing",
      topology.nodes.length > 1 ? inUse : [],
      "An agent runs on the host of every node",
      (node) => checkFencing(node, cluster, topology),
    ),
    ...checkMinReplicas(topology, inspection),
    ...checkConfigRewrite(topology, inspection),
    ...checkBusyDetection(withAgent, policy),
  ];
  // Without a working primary, status reports the outage and what the failover is waiting for.
  const isServing = topology.nodes.some(({ addr, isOut }) => addr === topology.primary && !isOut);
  return isServing ? items : items.map((item) => ({ ...item, isInStatus: false }));
}

function checkReplicas(
  { name }: ClusterConfig,
  { primary, wouldPromote, nodes }: Topology,
  { servers, uninspected }: Inspection,
): ReadinessItem[] {
  const replicas = nodes.filter(({ addr }) => addr !== primary);
  const ineligible = replicas.filter(({ isEligible }) => !isEligible);
  const details = `For details: duckctl explain ${name}`;
  const remedyFor = (addr: string): string =>
    servers.some((server) => server.addr === addr && server.info.get("slave_priority") === "0")
      ? `Set \`replica-priority 100\` on a replica that may become the primary ${SET_AND_SAVE}`
      : uninspected.some((server) => server.addr === addr && server.isDenied)
        ? `Correct the password or the ACL, so that the health check can log in. ${SAVE_ACL}`
        : "Start the replica or repair its replication, and wait until it is in sync";
  if (wouldPromote !== null) {
    const count = `${replicas.length - ineligible.length} of ${replicas.length}`;
    return checkEach("replicas", replicas, `Replicas eligible for promotion: ${count}`, (node) =>
      node.isEligible
        ? []
        : advice(
            `${node.addr === wouldPromote ? "Promoted only after a wait for the primary" : "Not eligible for promotion"}: ${AFFECTED} (${node.ineligibleBecause})`,
            `${remedyFor(node.addr)}. ${details}`,
          ),
    );
  }
  const reasons = ineligible.map(({ addr, ineligibleBecause }) => `${addr} ${ineligibleBecause}`).join("; ");
  const finding =
    primary === null
      ? blocker(
          "The cluster has no primary",
          "Start the servers that are down. If all of them run, follow the hint in: duckctl status",
        )
      : replicas.length === 0
        ? blocker(`No eligible replica: ${primary} is the only node`, `duckctl nodes add ${name} ADDR`)
        : blocker(
            `No eligible replica, so ${primary} would not be replaced automatically (${reasons})`,
            [...new Set(ineligible.map(({ addr }) => remedyFor(addr))), details].join(". "),
          );
  return [{ ...finding, check: "replicas", nodes: ineligible.map(({ addr }) => addr) }];
}

function checkFencing(
  { addr, fencing, agent }: TopologyNode,
  { failover }: ClusterConfig,
  { primary, wouldPromote, survivesLostHost }: Topology,
): CheckFinding | [] {
  if (fencing === "agent" && addr === primary && wouldPromote !== null && survivesLostHost === false)
    return warning(
      `The agent of the primary ${AFFECTED} has not saved which replicas it watches. If its host becomes unreachable, there is no automatic failover`,
      "If this lasts, check that the replicas are connected, and that the agent's state_dir is writable and has free space",
    );
  if (fencing === "agent") return [];
  // An agent starts to fence once the cluster has `failover: auto` and the node has completed its first sync.
  const shouldBeFencing = failover === "auto" && addr === primary;
  if (fencing === "noAgent" && agent?.state === "connected" && !shouldBeFencing) return [];
  const [cause, hint] =
    agent === undefined
      ? ["no agent runs on the same host", "Start duck-agent on the host of every Redis node"]
      : agent.state === "lost"
        ? [
            `agent ${agent.id} is disconnected or hung`,
            `Start or restart agent ${agent.id} if it has stopped or hangs. Otherwise restore its connection to the coordinators`,
          ]
        : [
            `agent ${agent.id} cannot fence it`,
            `Check the log of agent ${agent.id}, and the ACL of its Redis user`,
          ];
  const outlook =
    survivesLostHost === true
      ? "failover waits until min-replicas-to-write has stopped its writes"
      : "there is no automatic failover";
  return warning(
    addr === primary
      ? `No fencing for the primary ${AFFECTED}: ${cause}. If its host becomes unreachable, ${outlook}`
      : `No fencing for ${AFFECTED}: ${cause}. After a promotion, the new primary could not be fenced`,
    hint,
  );
}

function checkMinReplicas({ nodes }: Topology, { servers }: Inspection): ReadinessItem[] {
  // INFO has this field only if the setting is on.
  const unset = servers.filter(({ info }) => !info.has("min_slaves_good_slaves"));
  if (nodes.length < 2 || servers.length === 0) return [];
  if (unset.length === 0) return [passed("min-replicas", "min-replicas-to-write is set on every node")];
  const cost =
    nodes.length === 2
      ? "with two nodes, writes stop whenever one of them is down, also after a failover"
      : "writes stop while no replica is connected";
  return checkEach("min-replicas", unset, "", () =>
    advice(
      `min-replicas-to-write is not set on ${AFFECTED}. That setting stops writes to a partitioned primary, and lets it be replaced, even if its agent hangs. The cost: ${cost}`,
      `Set \`min-replicas-to-write 1\` and \`min-replicas-max-lag 2\` on every node ${SET_AND_SAVE}`,
    ),
  );
}

function checkConfigRewrite({ nodes }: Topology, { servers }: Inspection): ReadinessItem[] {
  const failing = servers.flatMap(({ addr, info }) => {
    const { calls, failed } = commandCounts(info, "config|rewrite");
    // The counters cover attempts that this leader did not make, but do not say whether the last one failed.
    const hasNeverWorked = failed > 0 && failed === calls;
    const error = nodes.find((node) => node.addr === addr)?.rewriteError;
    const file = info.get("config_file") ?? "";
    return file !== "" && (error !== undefined || hasNeverWorked) ? [{ addr, file, error }] : [];
  });
  return checkEach("config-rewrite", failing, "", ({ file, error }) =>
    advice(
      `CONFIG REWRITE failed on ${AFFECTED}${error === undefined ? "" : ` (${error})`}: a restarted server returns to the role and the masterauth in ${file}`,
      `To save them, ${BEFORE_REWRITE}. Let the user of Redis write to ${file} and its directory, then run CONFIG REWRITE`,
    ),
  );
}

function checkBusyDetection(
  nodes: readonly TopologyNode[],
  { busyTimeoutMs, downAfterMs }: FailoverPolicy,
): ReadinessItem[] {
  const okMessage = nodes.every(({ isProcessVisible }) => isProcessVisible)
    ? "Agents can distinguish a busy Redis from a hung one"
    : `A primary is replaced after busy_timeout (${formatDuration(busyTimeoutMs)}), whether it is busy or hung`;
  return checkEach("busy-detection", nodes, okMessage, ({ isProcessVisible }) =>
    isProcessVisible || busyTimeoutMs <= downAfterMs
      ? []
      : advice(
          `The agent cannot see the Redis process of ${AFFECTED}, so a hung primary is replaced only after busy_timeout (${formatDuration(busyTimeoutMs)})`,
          `Run the agent in the PID namespace of Redis, with access to its /proc entry and the ACL right +client|info. ${SAVE_ACL}. Or, if no command runs that long, lower failover_policy.busy_timeout to ${formatDuration(downAfterMs)}`,
        ),
  );
}
