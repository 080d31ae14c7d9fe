/** Turns the view into the facts for the proof about confirmed writes. Pure. */
import { BY_AUTO_FAILOVER } from "../../../../common/model/redis/failover.js";
import { possibleHolders, proveConfirmed, witnessesNeeded, remembers } from "../../safety/confirmed.js";
import type { ConfirmationFacts, Unproven } from "../../safety/confirmed.js";
import { hasUnrecordedPromotion, isFlushed, positionIn } from "../../safety/history.js";
import { datasetId, hasLoadedAof } from "../../../../common/redis/status.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import { hasRestarted, isServing } from "../plan/primary-health.js";
import { witnessedLineage } from "./lineage.js";
import { nodeHolders, rosterOf } from "../leases/roster-tracker.js";
import { isLive } from "../view.js";
import type { ClusterView, LiveServer } from "../view.js";

/** Undefined without `wait_replicas`. */
export function confirmationFacts(view: ClusterView): ConfirmationFacts | undefined {
  const { policy, servers, primary, inProgress } = view;
  if (policy.waitReplicas === undefined) return undefined;
  const roster = rosterOf(view);
  const live = servers.filter(isLive);
  return {
    waitReplicas: policy.waitReplicas,
    roster,
    lineage: witnessedLineage(view),
    nodes: nodeHolders(view),
    wholePrimary: isPrimaryWhole(view) ? primary?.addr : undefined,
    rivals: servers
      .filter(({ addr, abortedId = 0 }) => abortedId > (roster?.settledId ?? 0) || addr === inProgress?.to)
      .filter((server) => server !== primary)
      .map(({ addr }) => addr),
    promoted: live.find((server) => wasPromotedOnProof(view, server))?.addr,
    equalPairs: live.flatMap(({ addr, status, attempts: { comparison } }) =>
      live
        .filter((other) => comparison?.isEqual === true && comparison.id === pairId(status, other.status))
        .map((other) => [addr, other.addr] as const),
    ),
  };
}

/**
 * The intent of an automatic failover is committed only on a proof, and so is its promotion sent. The promoted process
 * therefore carries the proof to the next leader. A replica also takes new IDs from its primary, but then has had a link.
 */
function wasPromotedOnProof(
  { inProgress, evidence, wallMs }: ClusterView,
  { addr, status, abortedId }: LiveServer,
): boolean {
  return (
    inProgress?.to === addr &&
    inProgress.by === BY_AUTO_FAILOVER &&
    inProgress.from === null &&
    abortedId === undefined &&
    status.uptimeMs >= wallMs - inProgress.beganAtMs &&
    status.linkDownMs === null &&
    hasUnrecordedPromotion(evidence?.history ?? [], status)
  );
}

/** Names two datasets, as long as both servers are fenced and unchanged. */
export function pairId(server: ServerStatus, target: ServerStatus): string {
  return [server, target].map((status) => `${status.role} ${datasetId(status)}`).join();
}

/** An AOF does not show how recent it is, so its size has to reveal a disk that was replaced. */
function isPrimaryWhole(view: ClusterView): boolean {
  const { primary, evidence, mayBeRestored } = view;
  if (!isLive(primary) || mayBeRestored) return false;
  const { addr, status } = primary;
  // A primary that has been a replica since may have copied other data.
  if (!hasRestarted(view, status))
    return (
      positionIn(evidence, status) !== null || (status.linkDownMs === null && !isFlushed(evidence, status))
    );
  const durable = evidence?.roster?.durable;
  const isReloaded = status.linkDownMs === null && hasLoadedAof(status);
  return (
    durable?.addr === addr &&
    isReloaded &&
    status.aofBytes >= Math.max(durable.aofBytesMin, evidence?.lastSeen?.aofBytes ?? 0)
  );
}

/** Why `target` may lack confirmed writes. Null if it has them all, or without `wait_replicas`. */
export function doubtAbout(view: ClusterView, target: string): Unproven | null {
  const facts = confirmationFacts(view);
  const verdict = facts && proveConfirmed(facts, target);
  return verdict?.kind === "unproven" ? verdict : null;
}

/** What the cluster can survive at present. */
export type Tolerance = {
  readonly waitReplicas: number;
  readonly nodeCount: number;
  /** Replicas that are connected to the primary, and can confirm a write now. */
  readonly confirming: number;
  /** How many servers can be lost, the primary among them, with an automatic failover. */
  readonly losses: number;
  /** Servers that a failover could not rely on now. */
  readonly unreliable: readonly string[];
  /** Those of them on which replicated writes have failed. One that is ahead of the others leaves no proof. */
  readonly damaged: readonly string[];
  readonly isPrimaryDurable: boolean;
};

/** Undefined without `wait_replicas`, or without a working primary. */
export function toleranceOf(view: ClusterView): Tolerance | undefined {
  const { primary } = view;
  const facts = confirmationFacts(view);
  if (facts === undefined || primary === undefined || !isServing(view, primary)) return undefined;
  const replicas = possibleHolders(facts).filter(({ addr }) => addr !== primary.addr);
  const damaged = replicas.filter(({ status }) => status?.hasFailedWrites === true);
  const reliable = replicas.filter((holder) => remembers(facts, holder) && !damaged.includes(holder));
  return {
    waitReplicas: facts.waitReplicas,
    nodeCount: facts.nodes.length,
    confirming: primary.status.onlineReplicas.filter(({ isActive }) => isActive).length,
    losses: Math.max(0, reliable.length - witnessesNeeded(facts) + 1),
    unreliable: replicas.filter((holder) => !reliable.includes(holder)).map(({ addr }) => addr),
    damaged: damaged.map(({ addr }) => addr),
    isPrimaryDurable: facts.roster?.durable?.addr === primary.addr,
  };
}
