/** An address is not an identity: decides whether the process that responds at a node's address is that node. Pure. */
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import { hasEpoch } from "../safety/history.js";
import type { AgentView, ClusterView, FailoverProblem, ProbeFailure, ServerView } from "./view.js";

const UNIDENTIFIED: ProbeFailure = {
  kind: "unidentified",
  message: "the server at this address is not the one that the node's agent reports",
};

/** An agent that reports no run ID, and knows no lease terms. */
export function isOldAgent(agent: AgentView | null): boolean {
  return agent !== null && Number.isFinite(agent.reportedMs) && agent.runId === undefined;
}

/** Why the process at a node's address must count as unreachable. Null if it is the node's server. */
export function identityFailure(
  { evidence, record, policy, nowMs }: Pick<ClusterView, "evidence" | "record" | "policy" | "nowMs">,
  { addr, agent, lastRunId }: Pick<ServerView, "addr" | "agent" | "lastRunId">,
  status: ServerStatus,
): ProbeFailure | null {
  if (agent === null || isOldAgent(agent) || agent.runId === status.runId) return null;
  const isReporting = agent.endedMs === null && nowMs - agent.reportedMs < TIMING.leaseMinMs;
  const confirmedRunId =
    addr === record?.to ? (evidence?.runId ?? record.end.run) : evidence?.replicas[addr]?.runId;
  // A replica that restarted while its agent was stopped proves itself by replicating from the primary.
  const isKnown =
    [confirmedRunId, lastRunId].includes(status.runId) ||
    (status.isLinkUp && status.replicationId === evidence?.history[0]?.id);
  const hasOtherServer = isReporting && agent.state !== "unable" && agent.runId !== "";
  // Where addresses do not move between pods, a server is not another application's if it waits for a role or has our history.
  const isAway =
    agent.state === "unable" ||
    (agent.awaitedSinceMs === undefined
      ? nowMs - agent.reportedMs >= TIMING.absentMs
      : nowMs - agent.awaitedSinceMs >= TIMING.restartMs);
  const hadChance = isAway || status.uptimeMs >= TIMING.restartMs;
  const isWaiting =
    status.role === "fenced" || (!status.isLinkUp && [record?.to, record?.replaced].includes(status.source));
  const hasOurHistory = [status.replicationId, status.previous?.id].some((id) =>
    hasEpoch(evidence?.history ?? [], id),
  );
  const isUnclaimed = (isWaiting || hasOurHistory) && hadChance && policy.connectBy !== "ip";
  return (isKnown || isUnclaimed) && !hasOtherServer ? null : UNIDENTIFIED;
}

/**
 * A single or new server has no fencing reports. Where addresses move (`connect_by: ip`), it must be the process that its
 * agent's health check has reached.
 */
export function unguardedIdentityFailure(
  cluster: Pick<ClusterConfig, "failover" | "failoverPolicy" | "checks"> | undefined,
  { runId, declaredBy }: Pick<NodeRecord, "runId" | "declaredBy">,
  status: ServerStatus,
): ProbeFailure | null {
  if (cluster?.failover !== "auto" || cluster.failoverPolicy?.connectBy !== "ip") return null;
  const isReported =
    runId !== undefined || (declaredBy !== null && cluster.checks.some(({ type }) => type === "info"));
  return isReported && runId !== status.runId ? UNIDENTIFIED : null;
}

/** Of nodes that are one process, only one keeps its status: the first in `preferred`, else one that has joined. */
export function withoutDuplicates(
  servers: readonly ServerView[],
  preferred: readonly (string | undefined)[],
): readonly ServerView[] {
  const ordered = [
    ...preferred.flatMap((addr) => servers.filter((each) => each.addr === addr)),
    ...servers.toSorted((left, right) => Number(left.isForeign) - Number(right.isForeign)),
  ];
  return servers.map((server) => {
    const runId = server.status?.runId ?? "";
    // One of the two connections may be closed or slow, so the last known run ID counts too.
    const first = runId === "" ? server : (ordered.find((each) => each.lastRunId === runId) ?? server);
    if (first === server) return server;
    const failure = { kind: "duplicate", message: `it is the same Redis server as ${first.addr}` } as const;
    return { ...server, status: null, failure, detachedSinceMs: null };
  });
}

export function identityProblems({ name, servers, nowMs }: ClusterView): readonly FailoverProblem[] {
  return servers.flatMap(({ addr, failure, probedMs }) => {
    const remove = `duckctl nodes remove ${name} ${addr}`;
    const message = `Failover ignores ${addr}, because ${failure?.message}`;
    if (failure?.kind === "duplicate") return [{ message, hint: `List each server only once: ${remove}` }];
    // The agent reports a restarted server within milliseconds, so a short mismatch is no problem.
    if (failure?.kind !== "unidentified" || nowMs - probedMs < TIMING.absentMs) return [];
    return [
      { message, hint: `If the server is yours, start its agent. If the address was reused: ${remove}` },
    ];
  });
}
