/** Who succeeds a primary: a server with the newest data, and among those the one that makes the best primary. Pure. */
import { compareText } from "../../../../common/text/compare-text.js";
import { newestOf } from "../../safety/datasets.js";
import { candidatesOf } from "./candidates.js";
import type { PrimaryCandidate } from "./candidates.js";
import { doubtAbout } from "../datasets/confirmed-writes.js";
import { isPromotable } from "../leases/lease-terms.js";
import { hasEarlierId, positionOf } from "../datasets/lineage.js";
import { hasProcessExited } from "./primary-health.js";
import type { ClusterView, LiveServer } from "../view.js";

/** The server that should be the primary, whether or not its data is recent enough for an automatic failover. */
export function successorOf(view: ClusterView): PrimaryCandidate | undefined {
  const contenders = rankCandidates(view, ({ server }) => isContender(view, server));
  const ranked = preferProven(view, contenders);
  const [best] = ranked;
  if (best?.isUnwanted !== true || view.allowsInterim) return best;
  // Older coordinators cannot record that a primary must hand over, so an unwanted one would stay.
  return ranked.find(({ isUnwanted, ineligibility }) => !isUnwanted && ineligibility === null) ?? best;
}

function isContender(view: ClusterView, { status, isForeign }: LiveServer): boolean {
  if (status.isLoading || status.role === "other") return false;
  if (!isForeign || status.role === "replica") return true;
  // A node that was just added may have been detached before its first sync was recorded.
  return status.role === "fenced" && positionOf(view, status) !== null;
}

/** With `wait_replicas`, a proof outranks a guess, but does not make up for data that is older than the policy allows. */
function preferProven(view: ClusterView, ranked: readonly PrimaryCandidate[]): readonly PrimaryCandidate[] {
  const isProven = ({ addr }: PrimaryCandidate): boolean => doubtAbout(view, addr) === null;
  if (ranked[0] === undefined || isProven(ranked[0])) return ranked;
  const proven = ranked
    .filter(isProven)
    .filter(({ server, shortfall }) => server === view.primary || shortfall === null);
  return proven.length > 0 ? proven : ranked;
}

/** Best first: by data, and then by fitness. A damaged replica follows all intact datasets that are recent enough. */
export function rankCandidates(
  view: ClusterView,
  takesPart: (candidate: PrimaryCandidate) => boolean,
): readonly PrimaryCandidate[] {
  const ranked: PrimaryCandidate[] = [];
  const byFitness = fitnessOrder(view);
  let rest = candidatesOf(view).filter(takesPart);
  while (rest.length > 0) {
    const sound = rest.filter(({ isDamaged, standing }) => !isDamaged && standing !== "unknown");
    const newest = newestOf(rest.some(({ isDamaged }) => isDamaged) && sound.length > 0 ? sound : rest);
    ranked.push(...newest.toSorted(byFitness));
    rest = rest.filter((each) => !newest.includes(each));
  }
  return ranked;
}

function fitnessOrder(view: ClusterView): (left: PrimaryCandidate, right: PrimaryCandidate) => number {
  const zone = view.primary?.agent?.zone ?? "";
  const mayPrimaryRun = view.primary !== undefined && !hasProcessExited(view, view.primary);
  const merits = ({
    server,
    position,
    shortfall,
    isDoubtful,
    isUpToDate,
  }: PrimaryCandidate): readonly number[] =>
    [
      server.attempts.retryAtMs <= view.nowMs,
      // Equal key counts do not make up for a known shortfall.
      position !== null || shortfall?.isKnown !== true,
      server.addr === view.inProgress?.to,
      position !== null && !hasEarlierId(view, server.status),
      server === view.primary,
      server.status.priority > 0,
      !server.isOutOfService,
      mayPrimaryRun && isPromotable(view, server.addr),
      !isDoubtful,
      isUpToDate,
      -server.status.priority,
      zone !== "" && server.agent?.zone === zone,
    ].map(Number);
  return (left, right) => {
    const [ours, theirs] = [merits(left), merits(right)];
    const difference = ours.map((value, at) => (theirs[at] ?? 0) - value).find((each) => each !== 0);
    return difference ?? compareText(left.addr, right.addr);
  };
}
