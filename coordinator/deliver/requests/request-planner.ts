/** Decides what the leader commits about real requests. Pure; times are Unix milliseconds. */
import { backoffMs } from "../../../common/async/backoff.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey } from "../../../common/model/node.js";
import type { EjectionObstacle, RequestEvidence, RequestFailures } from "../../../common/model/requests.js";
import type { Command } from "../../state/commands.js";
import type { NodeRecord, StateView } from "../../state/model.js";
import { allowedRemovals } from "../../state/nodes/ranking.js";
import { ejectionEndMs, failsRequests, someNodePasses } from "../../state/nodes/request-failures.js";
import type { RequestFinding } from "../../state/nodes/request-failures.js";
import { clusterConfig, clusterNodes, heldStateOf, isActive } from "../../state/state.js";
import { sharedErrorsConditions } from "../../state/tier/conditions.js";
import type { SharedErrorsCondition } from "../../state/tier/model.js";
import { errorRate } from "./error-rates.js";
import { latestFailures, servingSinceMs } from "./latest-requests.js";
import { PeerComparison, REPORT_SKEW_MS } from "./peer-comparison.js";
import { REQUEST_HISTORY_MS, sumOfSamples } from "./request-history.js";
import type { RequestHistory, RequestSample } from "./request-history.js";

/** A node with this error rate adds so little capacity that the removal budget does not protect it. */
const USELESS_ERROR_RATE = 0.75;
/** The bounds of an ejection beyond the removal budget. */
const NEEDED_EJECTION = { minMs: 2_000, strainedMaxMs: 10_000 };
/** A node that fails again within this time of its recovery continues with its former counts. */
const RELAPSE_MS = 600_000;
/** One may be a coincidence, such as a database outage during an ejection. */
const FUTILE_EJECTIONS_MAX = 2;
/** How long failed requests keep a down node out while no node passes its checks. */
const RETRY_BACKOFF = { firstMs: 5_000, factor: 2, maxMs: 60_000 };
/** How long a skipped node stays in rotation after the others could not cope without it. */
const RECALL_BACKOFF = { firstMs: 15_000, factor: 4, maxMs: RELAPSE_MS / 2 };

/** The node's new evidence. Null drops it, and undefined leaves it. */
type Change = RequestFinding["failures"] | undefined;
type Past = {
  readonly ejections: number;
  /** This planner ended the last ejection early, so the next one takes its number and length. */
  readonly wasCutShort: boolean;
  /** When the latest series of ejections and failed trials began. Infinity if unknown. */
  readonly failingSinceMs: number;
  /** The ejections in a row after which the errors appeared on the other nodes. */
  readonly futile: number;
  /** How often the down node has served a request after it was found to fail them. */
  readonly refutations: number;
  /** How often in a row the evidence against the down node has expired, and when it last did. */
  readonly retries: number;
  readonly retriedAtMs: number;
  /** How often the other nodes could not cope without this skipped one. */
  readonly recalls: number;
  readonly atMs: number;
};

type Round = {
  readonly cluster: ClusterConfig;
  readonly peers: PeerComparison;
  /** Since when some node has worked without interruption. Infinity if none works. */
  readonly worksSinceMs: number;
  readonly nowMs: number;
  /** Without such a node, the check may be wrong or the cluster overloaded, so a down node may never pass it again. */
  readonly hasPassingNode: boolean;
  /** No node passes its checks, and the nodes that remain in rotation fail their requests. */
  readonly isOutage: boolean;
  /** Some nodes pass their checks, and they keep up with their requests. */
  readonly isCoping: boolean;
  removalsLeft: number;
  /** Like `removalsLeft`, but counts only the nodes that are out for their requests. */
  requestRemovalsLeft: number;
};

/** Lives for one term of leadership. */
export class RequestPlanner {
  readonly #history: Pick<RequestHistory, "of" | "size">;
  readonly #startedAtMs: number;
  readonly #pasts = new Map<NodeKey, Past>();

  constructor(history: Pick<RequestHistory, "of" | "size">, nowMs: number) {
    this.#history = history;
    this.#startedAtMs = nowMs;
  }

  /** The commands that are due. There are none while no node's phase changes. */
  plan(state: Pick<StateView, "config" | "nodes" | "conditions">, nowMs: number): readonly Command[] {
    for (const [key, { atMs }] of this.#pasts) if (nowMs - atMs > RELAPSE_MS) this.#pasts.delete(key);
    const shared = new Map(sharedErrorsConditions(state).map((each) => [each.cluster, each]));
    const suspects = new Set(shared.keys());
    for (const node of state.nodes.values()) if (this.#isSuspect(node)) suspects.add(node.cluster);
    return [...suspects].flatMap((name): readonly Command[] => {
      const [cluster, condition] = [clusterConfig(state, name), shared.get(name)];
      if (cluster !== undefined)
        return this.#planCluster(cluster, clusterNodes(state, name), condition, nowMs);
      return condition === undefined ? [] : [{ type: "noteCondition", condition, isOver: true }];
    });
  }

  #isSuspect(node: NodeRecord): boolean {
    if (node.requestFailures !== undefined) return true;
    if (this.#history.size === 0) return false;
    const last = this.#history.of(node).at(-1);
    if (last === undefined) return isDown(node) && isActive(node);
    return last.failed > 0 || last.succeeded === 0 || isDown(node);
  }

  #planCluster(
    cluster: ClusterConfig,
    nodes: readonly NodeRecord[],
    shared: SharedErrorsCondition | undefined,
    nowMs: number,
  ): readonly Command[] {
    const round = this.#roundOf(cluster, nodes, nowMs);
    const findings = nodes.flatMap((node): RequestFinding[] => {
      const failures = isDown(node) ? this.#planDownNode(node, round) : this.#planPassingNode(node, round);
      return failures === undefined
        ? []
        : [{ addr: node.addr, epoch: node.epoch, cutIndex: node.cutIndex, failures }];
    });
    if (findings.length > 0) return [{ type: "noteRequests", cluster: cluster.name, findings }];
    if (shared !== undefined) {
      const isOver = round.peers.haveSharedErrorsEnded(shared, this.#isOld(shared, nowMs));
      return isOver ? [{ type: "noteCondition", condition: shared, isOver }] : [];
    }
    const counts = round.peers.sharedErrors();
    if (counts === null) return [];
    const condition = {
      kind: "sharedErrors",
      coordinator: "",
      cluster: cluster.name,
      sinceMs: nowMs,
      ...counts,
    } as const;
    return [{ type: "noteCondition", condition, isOver: false }];
  }

  #roundOf(cluster: ClusterConfig, nodes: readonly NodeRecord[], nowMs: number): Round {
    const passing = nodes.filter((node) => !isDown(node));
    const inUse = nodes.filter(({ overlay }) => overlay === null);
    const removed = inUse.filter((node) => isDown(node) || failsRequests(node, cluster.policy)).length;
    const worksSinceMs = (node: NodeRecord): number =>
      heldStateOf(node) === "healthy" && !failsRequests(node, cluster.policy)
        ? -Infinity
        : servingSinceMs(this.#history.of(node), nowMs);
    const budget = allowedRemovals(inUse.length, cluster.policy.removalBudget);
    const remaining = inUse.filter((node) => !failsRequests(node, cluster.policy));
    const hasPassingNode = someNodePasses(nodes, cluster.policy);
    const isFailing = (node: NodeRecord): boolean =>
      latestFailures(this.#samplesSinceRetry(node), 0, nowMs) !== null;
    const peers = new PeerComparison(
      new Map(passing.map((node) => [node, this.#currentSamples(node)])),
      nowMs,
    );
    return {
      cluster,
      hasPassingNode,
      isOutage: !hasPassingNode && remaining.filter(isActive).every(isFailing),
      isCoping: !peers.areStrained && hasPassingNode,
      peers,
      worksSinceMs: inUse.reduce((earliest, node) => Math.min(earliest, worksSinceMs(node)), Infinity),
      removalsLeft: budget - removed,
      requestRemovalsLeft: budget - (inUse.length - remaining.length),
      nowMs,
    };
  }

  #planDownNode(node: NodeRecord, round: Round): Change {
    const { worksSinceMs, hasPassingNode, isOutage, nowMs } = round;
    const stored = node.requestFailures;
    if (stored?.phase === "down")
      return stored.requests === 0
        ? this.#planRecall(node, stored, round)
        : this.#planReturn(node, stored, round);
    // Proxies skip a down node while another passes its checks, so its earlier requests are all the evidence there is.
    const samples = hasPassingNode ? this.#history.of(node) : this.#samplesSinceRetry(node);
    const evidence = latestFailures(samples, this.#pastOf(node).refutations, nowMs);
    // If all nodes fail together, the first to recover must not get the traffic of all.
    const hasSubstitute = !isOutage && worksSinceMs < (samples.at(-1)?.atMs ?? 0) - 2 * REPORT_SKEW_MS;
    // Checks that merely time out suggest a general overload, which each removal makes worse.
    const isNeeded = !hasPassingNode && node.symptom === undefined && round.requestRemovalsLeft <= 0;
    if (evidence !== null && hasSubstitute && !isNeeded) {
      round.requestRemovalsLeft -= 1;
      if (sumOfSamples(samples).succeeded > 0) this.#remember(node, { retries: 0 });
      return { ...evidence, phase: "down", ejections: 0 };
    }
    if (stored === undefined) return isActive(node) ? this.#planSkippedNode(node, round) : undefined;
    return stored.phase === "ejected" && this.#staysEjected(node, stored, round) ? undefined : null;
  }

  /** The proxies may skip a down node before any failure is counted. DNS and triggers follow them while the others cope. */
  #planSkippedNode(node: NodeRecord, { peers, isCoping, nowMs }: Round): Change {
    const { recalls, atMs } = this.#pastOf(node);
    const lastRequestMs = this.#history.of(node).at(-1)?.atMs ?? 0;
    if (!isCoping || (recalls > 0 && nowMs - atMs < backoffMs(RECALL_BACKOFF, recalls))) return undefined;
    const evidence = peers.substitution(Math.max(node.sinceMs, lastRequestMs, this.#startedAtMs));
    return evidence === null ? undefined : { ...evidence, phase: "down", ejections: 0 };
  }

  /** Returns a skipped node once the others are strained, or a proxy uses it. */
  #planRecall(node: NodeRecord, { sinceMs }: RequestFailures, { isCoping, nowMs }: Round): Change {
    if (isCoping && (this.#history.of(node).at(-1)?.atMs ?? 0) <= sinceMs) return undefined;
    this.#remember(node, { recalls: this.#pastOf(node).recalls + 1, atMs: nowMs });
    return null;
  }

  /** Drops the evidence against a down node once a success refutes it, or the node is due to be tried again. */
  #planReturn(
    node: NodeRecord,
    { sinceMs }: RequestFailures,
    { hasPassingNode, isOutage, nowMs }: Round,
  ): Change {
    const { refutations, retries } = this.#pastOf(node);
    if (sumOfSamples(this.#history.of(node), sinceMs).succeeded > 0) {
      this.#remember(node, { refutations: refutations + 1, atMs: nowMs });
      return null;
    }
    const isDue = isOutage || nowMs - sinceMs >= backoffMs(RETRY_BACKOFF, retries + 1);
    if (hasPassingNode || !isDue) return undefined;
    this.#remember(node, { retries: retries + 1, retriedAtMs: nowMs, atMs: nowMs });
    return null;
  }

  #planPassingNode(node: NodeRecord, round: Round): Change {
    const {
      cluster: { policy },
      peers,
      nowMs,
    } = round;
    const stored = node.requestFailures;
    // These counts concern one outage. The next one must be noticed as quickly as the first.
    const { refutations, retries, recalls } = this.#pastOf(node);
    if (refutations + retries + recalls > 0) this.#remember(node, { refutations: 0, retries: 0, recalls: 0 });
    if (stored !== undefined) this.#remember(node, { ejections: stored.ejections, atMs: nowMs });
    else if (this.#pastOf(node).futile > 0) this.#remember(node, { futile: 0 });
    if (stored?.phase === "ejected") {
      const isFutile = peers.haveErrorsMoved(stored);
      if (!isFutile && this.#staysEjected(node, stored, round) && failsRequests(node, policy))
        return undefined;
      if (node.overlay === null && failsRequests(node, policy)) round.removalsLeft += 1;
      this.#remember(node, {
        futile: isFutile ? this.#pastOf(node).futile + 1 : 0,
        wasCutShort: nowMs < ejectionEndMs(stored),
      });
      return { ...stored, phase: "trial" };
    }
    const evidence = peers.outlier(node);
    if (evidence === null)
      return stored !== undefined && peers.hasRecovered(node, stored, this.#isOld(stored, nowMs))
        ? null
        : undefined;
    const { ejections, futile, wasCutShort, failingSinceMs } = this.#pastOf(node);
    const obstacle = futile >= FUTILE_EJECTIONS_MAX ? "futile" : obstacleOf(node, evidence, round);
    if (policy.ejectsOutliers && obstacle === undefined) {
      round.removalsLeft -= 1;
      const isFirst = stored?.phase !== "trial";
      this.#remember(node, {
        failingSinceMs: isFirst ? nowMs : Math.min(failingSinceMs, nowMs),
        wasCutShort: false,
        atMs: nowMs,
      });
      return { ...evidence, phase: "ejected", ejections: Math.max(1, ejections + Number(!wasCutShort)) };
    }
    const isKnown = stored?.phase === "reported" && (stored.obstacle !== undefined || !policy.ejectsOutliers);
    return isKnown ? undefined : { ...evidence, phase: "reported", ejections, ...(obstacle && { obstacle }) };
  }

  /**
   * Beyond the removal budget, the other nodes may be overloaded without failing requests, and only a trial shows a
   * recovery. So the node stays out only as long as it has been failing.
   */
  #staysEjected(
    node: NodeRecord,
    ejected: RequestFailures,
    { removalsLeft, isCoping, nowMs }: Round,
  ): boolean {
    if (nowMs >= ejectionEndMs(ejected)) return false;
    if (removalsLeft >= 0) return true;
    const failingMs = Math.max(NEEDED_EJECTION.minMs, ejected.sinceMs - this.#pastOf(node).failingSinceMs);
    const durationMs = isCoping ? failingMs : Math.min(failingMs, NEEDED_EJECTION.strainedMaxMs);
    return nowMs - ejected.sinceMs < durationMs && errorRate(ejected) >= USELESS_ERROR_RATE;
  }

  /** Leaves out the requests from before the node's recovery, ejection or trial. */
  #currentSamples(node: NodeRecord): readonly RequestSample[] {
    const { phase = "reported", sinceMs = 0 } = node.requestFailures ?? {};
    if (phase === "ejected") return [];
    const fromMs = Math.max(node.sinceMs + REPORT_SKEW_MS, phase === "trial" ? sinceMs : 0);
    return this.#history.of(node).filter(({ atMs }) => atMs > fromMs);
  }

  /** A node that has returned to rotation may be a new process, which the old one's failures must not take out. */
  #samplesSinceRetry(node: NodeRecord): readonly RequestSample[] {
    const fromMs = Math.max(this.#pastOf(node).retriedAtMs, isActive(node) ? node.rotation.sinceMs : 0);
    return this.#history.of(node).filter(({ atMs }) => atMs > fromMs);
  }

  /** A new leader may lack the history, which must not pass for a minute without errors. */
  #isOld({ sinceMs }: { readonly sinceMs: number }, nowMs: number): boolean {
    return nowMs - Math.max(sinceMs, this.#startedAtMs) >= REQUEST_HISTORY_MS;
  }

  #pastOf(node: NodeRecord): Past {
    return (
      this.#pasts.get(nodeKey(node)) ?? {
        ejections: 0,
        wasCutShort: false,
        failingSinceMs: Infinity,
        futile: 0,
        refutations: 0,
        retries: 0,
        retriedAtMs: 0,
        recalls: 0,
        atMs: 0,
      }
    );
  }

  #remember(node: NodeRecord, change: Partial<Past>): void {
    this.#pasts.set(nodeKey(node), { ...this.#pastOf(node), ...change });
  }
}

function obstacleOf(node: NodeRecord, evidence: RequestEvidence, round: Round): EjectionObstacle | undefined {
  if (node.role === "primary") return "primary";
  const isNeeded = round.removalsLeft <= 0 && errorRate(evidence) < USELESS_ERROR_RATE;
  return round.peers.doubtAbout(node, evidence) ?? (isNeeded ? "budget" : undefined);
}

function isDown(node: NodeRecord): boolean {
  return heldStateOf(node) === "down";
}
