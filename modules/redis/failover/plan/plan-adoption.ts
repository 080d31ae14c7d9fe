/** Plans adoption: recording an existing primary as the committed one, at bootstrap or after external role changes. */
import { BY_ADOPTION, BY_INITIAL_PRIMARY } from "../../../../common/model/redis/failover.js";
import { compareData } from "../../safety/datasets.js";
import type { Dataset } from "../../safety/datasets.js";
import { chooseFirstPrimary, incompleteView, missingServers } from "./bootstrap.js";
import { planCommit, planRecord } from "./plan-promotion.js";
import { isServing, mayBeSlow } from "./primary-health.js";
import { planAfterRemoval } from "./plan-recovery.js";
import { waitForOperator } from "../reports/problems.js";
import { candidateOf } from "./candidates.js";
import { isLive, serverAt, wait } from "../view.js";
import type { FailoverAction, ClusterView, LiveServer, PrimaryChoice, ServerView } from "../view.js";

export function planBootstrap(view: ClusterView): FailoverAction {
  if (view.servers.length === 0) return wait("settled");
  if (view.servers.some((server) => mayBeSlow(view, server))) return { kind: "probeAgain" };
  const action = planFirstChoice(view);
  const begun = action.kind === "wait" && action.reason === "blocked" ? begunChoice(view) : null;
  return begun === null ? action : planCommit(view, begun, null);
}

/**
 * The committed choice of a first primary stands if the servers fail before its completion. It may have accepted writes,
 * so it is recorded without a promotion, and the usual rules recover from there. They cannot judge a newer node's data.
 */
function begunChoice({ record, inProgress, servers }: ClusterView): PrimaryChoice | null {
  if (record !== undefined || inProgress?.by !== BY_INITIAL_PRIMARY) return null;
  const { id, to: addr, by, reason = "" } = inProgress;
  const hasRival = servers.some(
    ({ node, status }) => status?.role === "primary" || (node.epoch > Number(id) && status?.keys !== 0),
  );
  return hasRival || serverAt({ servers }, addr) === undefined ? null : { addr, by, reason };
}

function planFirstChoice(view: ClusterView): FailoverAction {
  const inServiceFirst = view.servers.toSorted(
    (left, right) => Number(left.isOutOfService) - Number(right.isOutOfService),
  );
  // While the last known primary is still at work, a server that restarted fenced is no rival.
  // New coordinators recognize that primary by its data and a connected replica.
  const isNew = view.record === undefined;
  const isStillPrimary = view.servers.some(
    ({ status }) =>
      status?.role === "primary" &&
      (status.runId === view.expiredRunId || (isNew && status.activeReplicas > 0 && status.keys > 0)),
  );
  const choice = chooseFirstPrimary(
    inServiceFirst.filter(({ status }) => !isStillPrimary || status?.role !== "fenced"),
  );
  // Without its primary a cluster has fenced replicas of any age, which the rules for a new cluster cannot compare.
  const isFoundRunning = choice.kind === "chosen" && serverAt(view, choice.addr)?.status?.role === "primary";
  if (view.record !== undefined && !isFoundRunning && view.servers.some(({ status }) => status?.keys !== 0))
    return planAfterRemoval(view, `The primary ${view.record.to} was removed from the cluster`);
  const missing =
    view.record === undefined ? missingServers(view.servers, view.policy.bootstrapExpect ?? 0) : null;
  if (missing !== null) return wait("blocked", missing);
  if (choice.kind === "undecided") return wait("blocked", choice.problem);
  const incomplete =
    isFoundRunning && serverAt(view, choice.addr)?.status?.keys !== 0
      ? null
      : incompleteView(view, choice.addr);
  if (incomplete !== null) return wait("blocked", incomplete);
  const { problem, retryAtMs = 0 } = serverAt(view, choice.addr)?.attempts ?? {};
  if (view.nowMs < retryAtMs) return wait("backingOff", problem);
  return planRecord(view, { addr: choice.addr, by: BY_INITIAL_PRIMARY, reason: choice.reason });
}

/** Adopts another primary if the live topology contradicts the record. Null if the record is correct. */
export function planAdoption(view: ClusterView, primary: ServerView): FailoverAction | null {
  // An operator has made the recorded primary a replica of another node, which is a working primary.
  const source = serverAt(view, primary.status?.source ?? "");
  if (
    primary.status?.isLinkUp === true &&
    source?.status?.role === "primary" &&
    view.inProgress?.to !== primary.addr &&
    source.addr !== view.formerPrimary
  )
    return adopt(view, source, `${primary.addr} replicates from it`);
  if (view.mayBeRestored) {
    const action = planAfterRestore(view, primary);
    if (action !== null) return action;
  }
  // Agents register nodes one by one, so an empty server may have been chosen before the one with data.
  if (view.record?.by !== BY_INITIAL_PRIMARY || !isServing(view, primary) || primary.status.keys > 0)
    return null;
  // A primary with a replica can have a write confirmed at any moment.
  if (view.policy.waitReplicas !== undefined && primary.status.connectedReplicas > 0) return null;
  const [withData, second] = view.servers.filter(
    ({ isForeign, status }) => isForeign && status?.role === "primary" && status.keys > 0,
  );
  if (withData === undefined || second !== undefined) return null;
  return planRecord(view, {
    addr: withData.addr,
    by: BY_INITIAL_PRIMARY,
    reason: `the only node with data (${primary.addr} was empty)`,
  });
}

/** A restored state lacks later failovers, so the replication links show which primary was chosen last. */
function planAfterRestore(view: ClusterView, primary: ServerView): FailoverAction | null {
  if (view.servers.some((server) => mayBeSlow(view, server))) return { kind: "probeAgain" };
  const live = view.servers.filter(isLive);
  const roots = view.servers.filter(({ status }) => status?.role !== "replica");
  const rootsWithReplicas = roots.filter((root) => live.some(({ status }) => status.source === root.addr));
  const primaries = live.filter(({ status, isForeign }) => status.role === "primary" && !isForeign);
  const [root, second] = rootsWithReplicas.length > 0 ? rootsWithReplicas : primaries;
  // A root that has restarted since may hold less than the servers that are not connected to it.
  const candidate = root !== undefined && second === undefined ? root : primary;
  const unrecorded = { ...view, evidence: undefined };
  const dataOf = (server: LiveServer): Dataset => ({
    ...candidateOf(unrecorded, server),
    standing: "unknown",
  });
  const newer = isLive(candidate)
    ? live.find((server) => !server.status.isLinkUp && compareData(dataOf(server), dataOf(candidate)) > 0)
    : undefined;
  if (newer !== undefined && !live.some(({ status }) => status.isLinkUp && status.source === candidate.addr))
    return waitForOperator(
      view,
      `The coordinators were restored from a backup, and ${newer.addr} may hold newer data than ${candidate.addr}`,
    );
  return candidate === primary
    ? null
    : adopt(view, candidate, "it became the primary after the backup of the coordinators was taken");
}

function adopt(view: ClusterView, { addr }: ServerView, reason: string): FailoverAction {
  return planRecord(view, { addr, by: BY_ADOPTION, reason });
}
