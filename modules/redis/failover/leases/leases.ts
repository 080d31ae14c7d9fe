/**
 * Grants one Redis server per cluster the lease to accept writes, to prevent split brain. An agent that cannot renew
 * the lease fences its server within a known time. Only then may another node be promoted.
 * A quorum confirms each lease after it was requested, and the lease counts from the request. So an earlier leader's
 * leases have all expired one committed `leaseMaxMs` after an election.
 * Source: Gray and Cheriton, "Leases", 1989.
 */
import type { Clock } from "../../../../common/async/clock.js";
import { Wakeup } from "../../../../common/async/wakeup.js";
import { restsWith, TIMING } from "../../../../common/model/redis/failover-timing.js";
import type {
  GuardedNode,
  LeaseRequest,
  LeaseResponse,
  LeaseTerms,
} from "../../../../common/model/redis/lease.js";
import { nodeKey } from "../../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../../common/model/node.js";
import type { ReplicatedLog } from "../../../../coordinator/log/replicated-log.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import { failoverInProgress } from "../../../../coordinator/state/failover/failover-records.js";
import { failoverPolicyOf } from "../../../../coordinator/state/failover/policy.js";
import { isObserved, primaryRecord } from "../../../../coordinator/state/failover/primary.js";
import { allows } from "../../../../coordinator/state/features.js";
import type { RedisDriver } from "../../client/driver.js";
import type { RedisFleet } from "../redis-fleet.js";
import { AgentReports, isFreshAt } from "./agent-reports.js";
import type { AgentReport } from "./agent-reports.js";
import { leaseMsOf, takeoverObjection } from "./lease-terms.js";
import { mayPredateRestore } from "../records.js";
import type { AgentView, LiveServer } from "../view.js";

export type LeaseOptions = {
  readonly replica: Pick<Replica, "state" | "readBarrier">;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly fleet: Pick<RedisFleet, "lease" | "listen">;
  readonly clock: Clock;
  /** Called when an agent reports something that may change the plan for a cluster. */
  readonly onChange: (cluster: string) => void;
  /** Called on the leader for every report. */
  readonly onReport?: (cluster: string) => void;
  /** Whether the cluster is healthy. */
  readonly isSteady?: (cluster: string) => boolean;
};

/** While the primary changes, `holder` gets the lease instead of the committed primary. Null withholds it. */
type Transfer = {
  readonly holder: string | null;
  readonly next: string;
  readonly sinceMs: number;
  readonly revoked: Set<string>;
  /** The promotion of `next` has begun. */
  isAnnounced: boolean;
};

export class Leases {
  readonly #options: LeaseOptions;
  readonly #reports: AgentReports;
  readonly #grantedUntilMs = new Map<NodeKey, number>();
  readonly #transfers = new Map<string, Transfer>();
  /** The connections through which a renewal is under way. */
  readonly #renewing = new Set<RedisDriver>();
  readonly #waiters = new Set<Wakeup>();
  readonly #unsubscribe: readonly (() => void)[];
  #leaderSinceMs: number;
  #prunedMs = -Infinity;
  #nextRound: Promise<boolean> | null = null;

  constructor(options: LeaseOptions) {
    const { log, fleet, clock } = options;
    this.#options = options;
    this.#reports = new AgentReports(options.replica, clock);
    // A single coordinator is the leader from its start, and its previous process may have granted leases.
    this.#leaderSinceMs = clock.monotonicMs();
    this.#unsubscribe = [
      log.onLeadership(({ isLeader }) => {
        if (isLeader) this.#leaderSinceMs = clock.monotonicMs();
        else this.#transfers.clear();
      }),
      fleet.listen({
        onLeaseRequest: (agentId, request) =>
          void this.respond(agentId, request).then((response) => response && fleet.lease(agentId, response)),
        onLost: ({ id, hasGoneSilent, wasReset = false }) => {
          if (hasGoneSilent !== true)
            for (const cluster of this.#reports.onEnded(id, wasReset)) options.onChange(cluster);
        },
      }),
    ];
  }

  /** The agent that fences the node, or null. A partitioned agent still fences; one that has exited is `unable`. */
  agentOf(node: NodeRef): (AgentView & Pick<AgentReport, "respondedMs" | "writableMs">) | null {
    const report = this.#reports.of(node);
    if (report === undefined) return null;
    const { state } = this.#options.replica;
    // The agent has not learnt yet that the observation is over, so it would not fence.
    if (report.isObserved === true && !isObserved(state, node.cluster)) return null;
    const leaseUntilMs = Math.max(
      this.#grantedUntilMs.get(nodeKey(node)) ?? 0,
      this.#leaderSinceMs + this.#leaseMaxMs(node.cluster),
    );
    const { zone = "", networkIdentity } = state.agents.get(report.agentId) ?? {};
    return { ...report, leaseUntilMs, zone, networkIdentity };
  }

  /** Like `agentOf`, but only what the agent has sent. */
  reportOf(node: NodeRef): AgentReport | undefined {
    return this.#reports.received(node);
  }

  /** Since when this leader has withheld all leases in the cluster. Null if it grants them. */
  withheldSinceMs(cluster: string): number | null {
    const transfer = this.#transfers.get(cluster);
    return transfer?.holder === null ? transfer.sinceMs : null;
  }

  /** Until `endTransfer`, only `holder` is granted a lease as a primary, and `next` is not refused one. */
  transfer(cluster: string, holder: string | null, next: string): void {
    const sinceMs = this.withheldSinceMs(cluster) ?? this.#options.clock.monotonicMs();
    const before = this.#transfers.get(cluster);
    const isAnnounced = before?.next === next && before.isAnnounced;
    this.#transfers.set(cluster, {
      holder,
      next,
      sinceMs,
      revoked: before?.revoked ?? new Set(),
      isAnnounced,
    });
  }

  /** From now on, the committed record decides who gets the lease. */
  endTransfer(cluster: string): void {
    this.#transfers.delete(cluster);
  }

  /** Orders the node's agent to fence it immediately. Has no effect outside a transfer. */
  revoke(node: NodeRef): void {
    const agentId = this.#reports.of(node)?.agentId;
    const revoked = this.#transfers.get(node.cluster)?.revoked;
    if (agentId === undefined || revoked?.has(node.addr) !== false) return;
    revoked.add(node.addr);
    this.#options.fleet.lease(agentId, { askedAtMs: 0, granted: [], refused: [node] });
  }

  /** Tells the node's agent not to fence it when it is promoted. Resolves on acknowledgement, or after a second. */
  async announcePromotion(node: NodeRef): Promise<void> {
    const { clock, fleet } = this.#options;
    const transfer = this.#transfers.get(node.cluster);
    if (transfer?.next === node.addr) transfer.isAnnounced = true;
    const report = this.#reports.received(node);
    if (report === undefined || report.state === "unable") return;
    fleet.lease(report.agentId, { askedAtMs: 0, granted: [node], refused: [] });
    const sentMs = clock.monotonicMs();
    const isAcknowledged = ({ reportedMs, state } = report): boolean =>
      reportedMs >= sentMs && state !== "following";
    const [wakeup, timeout] = [new Wakeup(), new AbortController()];
    const cancel = clock.deadline(TIMING.secondMs, () => timeout.abort());
    this.#waiters.add(wakeup);
    while (!isAcknowledged(this.#reports.received(node)) && !timeout.signal.aborted)
      await wakeup.wait(timeout.signal);
    this.#waiters.delete(wakeup);
    cancel();
  }

  forgetAgent(agentId: string): void {
    this.#reports.forget(agentId);
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
  }

  /**
   * Takes note of an agent's reports. Resolves to the response, or to null unless this coordinator is the leader.
   * @param relayedBy The coordinator that passed the request on. It gets no response if the agent is served directly.
   */
  async respond(
    agentId: string,
    { askedAtMs, nodes, needsRelay = false }: LeaseRequest,
    relayedBy?: string,
  ): Promise<LeaseResponse | null> {
    const { log, replica, clock, onChange, onReport, isSteady = () => false } = this.#options;
    const sentMs = this.#reports.date(agentId, askedAtMs);
    const isFresh = (report: AgentReport | undefined): report is AgentReport =>
      report !== undefined && isFreshAt(clock.monotonicMs(), report);
    const isServed = (report: AgentReport | undefined): boolean =>
      isFresh(report) && report.needsRelay !== true;
    if (relayedBy !== undefined && nodes.some(({ node }) => isServed(this.#reports.received(node))))
      return null;
    const origin = { agentId, askedAtMs, sentMs, needsRelay, relayedBy };
    for (const each of nodes) {
      const { node } = each;
      // The agent may have received a lease with its assignment.
      if (this.#reports.received(node) === undefined) this.#extend(node, this.#leaseMaxMs(node.cluster));
      const isNew = this.#reports.store(origin, each);
      if (isNew || this.withheldSinceMs(node.cluster) !== null) onChange(node.cluster);
    }
    for (const waiter of this.#waiters) waiter.wake();
    if (!log.leadership().isLeader) return null;
    const clusters = [...new Set(nodes.map(({ node }) => node.cluster))];
    for (const cluster of clusters) onReport?.(cluster);
    const isShared = replica.state.agents.size > 1 && clusters.every(isSteady);
    if (!(await (isShared ? this.#joinNextRound() : this.#confirmLeadership()))) return null;
    const terms: (LeaseTerms & { readonly node: NodeRef })[] = [];
    const refused: NodeRef[] = [];
    const objections: Record<string, string> = {};
    for (const each of nodes) {
      const { node } = each;
      const decision = this.#decide(each);
      if (decision === "grant") terms.push({ node, ...this.#termsFor(each) });
      if (decision === "refuse") refused.push(node);
      const { externalPrimary } = failoverPolicyOf(replica.state, node.cluster);
      const objection = takeoverObjection(primaryRecord(replica.state, node.cluster), each, externalPrimary);
      if (objection !== null) objections[nodeKey(node)] = objection;
    }
    for (const { node, leaseMs } of terms) this.#extend(node, leaseMs);
    const livingRunIds = clusters
      .map((cluster) =>
        this.#reports.received({ cluster, addr: primaryRecord(replica.state, cluster)?.to ?? "" }),
      )
      .map((report) => (isFresh(report) && report.liveness?.activity !== "gone" && report.runId) || "")
      .filter((runId) => runId !== "");
    const leasesMs = clusters.map((cluster) => leaseMsOf(failoverPolicyOf(replica.state, cluster)));
    const shortestLeaseMs = leasesMs.length === 0 ? 0 : Math.min(...leasesMs);
    const granted = terms.map(({ node }) => node);
    const mayRest = restsWith(shortestLeaseMs) && clusters.every(isSteady);
    return { askedAtMs, granted, refused, terms, objections, livingRunIds, shortestLeaseMs, mayRest };
  }

  /** Renews a working primary's lease through its server, unless its agent is in contact. Never rejects. */
  async renewThrough(driver: RedisDriver, { node, status }: LiveServer): Promise<void> {
    const report = this.#reports.of(node);
    if (report === undefined || this.#renewing.has(driver)) return;
    if (isFreshAt(this.#options.clock.monotonicMs(), report) && report.needsRelay !== true) return;
    const guarded = {
      node,
      state: "leading",
      runId: status.runId,
      isResumable: false,
      liveness: null,
    } as const;
    this.#renewing.add(driver);
    // The agent can date a renewal only by the one before it.
    for (let count = 0; count < 2; count++) {
      if (!(await this.#confirmLeadership()) || this.#decide(guarded) !== "grant") break;
      const { leaseMs } = this.#termsFor(guarded);
      this.#extend(node, leaseMs);
      await driver.renewLease(leaseMs).catch(() => undefined);
    }
    this.#renewing.delete(driver);
  }

  /** False for a leader that was deposed without noticing. */
  #confirmLeadership(): Promise<boolean> {
    const { replica, log } = this.#options;
    return replica.readBarrier().then(
      () => log.leadership().isLeader,
      () => false,
    );
  }

  /** Resting agents send their requests at the same time, and one quorum round that starts after them serves all. */
  #joinNextRound(): Promise<boolean> {
    return (this.#nextRound ??= this.#options.clock.sleep(TIMING.instantMs).then(() => {
      this.#nextRound = null;
      return this.#confirmLeadership();
    }));
  }

  /** The longest lease that the primary's agent may hold from any leader. */
  #leaseMaxMs(cluster: string): number {
    const { state } = this.#options.replica;
    return allows(state, "replicationEvidence")
      ? (primaryRecord(state, cluster)?.replication?.terms?.leaseMaxMs ?? TIMING.leaseMinMs)
      : TIMING.legacyLeaseMs;
  }

  #extend(node: NodeRef, leaseMs: number): void {
    const nowMs = this.#options.clock.monotonicMs();
    const untilMs = this.#grantedUntilMs.get(nodeKey(node)) ?? 0;
    this.#grantedUntilMs.set(nodeKey(node), Math.max(untilMs, nowMs + leaseMs));
    if (nowMs - this.#prunedMs < TIMING.calmMs) return;
    this.#prunedMs = nowMs;
    for (const [key, endMs] of this.#grantedUntilMs)
      if (endMs < nowMs - TIMING.calmMs) this.#grantedUntilMs.delete(key);
  }

  /** Only the confirmed process of the committed primary learns the watched replicas, and not while they may change. */
  #termsFor({ node, runId }: GuardedNode): LeaseTerms {
    const { state } = this.#options.replica;
    const record = primaryRecord(state, node.cluster);
    const terms = record?.replication?.terms;
    if (record === undefined || terms === undefined || runId === undefined)
      return { id: "", leaseMs: TIMING.leaseMinMs, watched: {} };
    const { id, leaseMs, watched } = terms;
    const isSettled = !this.#transfers.has(node.cluster) && !mayPredateRestore(state, record);
    const trustsCounters = allows(state, "safetyCore");
    return isSettled && runId === record.replication?.runId
      ? { id, leaseMs, watched, trustsCounters }
      : { id: "", leaseMs, watched: {}, trustsCounters };
  }

  #decide({
    node: { cluster, addr },
    state: fencing,
    isObserved: isOnlyObserved,
    liveness,
  }: GuardedNode): "grant" | "refuse" | "ignore" {
    const { state } = this.#options.replica;
    // The other tool may promote any node without notice. That is no reason to predict a fence.
    if (isOnlyObserved === true) return isObserved(state, cluster) ? "grant" : "ignore";
    const record = primaryRecord(state, cluster);
    const transfer = this.#transfers.get(cluster);
    if (transfer !== undefined) {
      if (addr === transfer.holder) return "grant";
      // Without a lease in advance, a slow first renewal would get the new primary fenced right after its promotion.
      const isWaiting = fencing !== "leading" && fencing !== "unable";
      if (addr === transfer.next && transfer.isAnnounced && isWaiting) return "grant";
      // Unless it is revoked, the old primary's lease just expires, so a false alarm stops no writes.
      const isExpiring = transfer.holder === null && addr === record?.to && !transfer.revoked.has(addr);
      return addr === transfer.next || isExpiring ? "ignore" : "refuse";
    }
    // No primary is recorded, or an earlier leader began a failover whose progress is still unknown.
    if (record === undefined || failoverInProgress(state, cluster) !== undefined) return "ignore";
    // Outside a transfer a primary that is fenced or has exited gets no lease, because another node may be promoted instead.
    const hasExited = liveness?.activity === "gone" && liveness.isProcessVisible;
    if (addr === record.to)
      return (fencing === "leading" || fencing === "unable") && !hasExited ? "grant" : "ignore";
    return mayPredateRestore(state, record) ? "ignore" : "refuse";
  }
}
