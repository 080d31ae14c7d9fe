/**
 * Grants one Redis server per cluster the lease to accept writes, to prevent split brain. An agent that cannot renew
 * the lease fences its server within a known time. Only then may another node be promoted.
 * A quorum confirms each lease after it was requested, and the lease counts from the request. So an earlier leader's
 * leases have all expired one committed `leaseMaxMs` after an election.
 * Source: Gray and Cheriton, "Leases", 1989.
 */
import type { Clock } from "../../common/async/clock.js";
import { LEASE_MS } from "../../common/model/lease.js";
import type { FencingReport, GuardedNode, LeaseTerms } from "../../common/model/lease.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import { Wakeup } from "../../common/async/wakeup.js";
import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { AGENT_GRACE_MS } from "../decide/housekeeping.js";
import type { Fleet } from "../fleet/fleet.js";
import { fencingAgentOf, knownAgentOf } from "../state/agents/agents.js";
import { failoverInProgress } from "../state/failover/failovers.js";
import { allows } from "../state/features.js";
import { isObserved, primaryRecord } from "../state/failover/primary.js";
import { takeoverObjection } from "./lease-terms.js";
import { mayPredateRestore } from "./records.js";
import type { AgentView } from "./view.js";

export type LeaseOptions = {
  readonly replica: Pick<Replica, "state" | "readBarrier">;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly fleet: Pick<Fleet, "lease" | "listen">;
  readonly clock: Clock;
  /** Whether this process responds to the coordinator at the node's address. An empty `runId` matches any. */
  readonly responds: (node: NodeRef, runId: string) => Promise<boolean>;
  /** Called when an agent reports something that may change the plan for a cluster. */
  readonly onChange: (cluster: string) => void;
};

/** A connected agent acknowledges within milliseconds. */
const ACK_TIMEOUT_MS = 1_000;
/** Coordinators below feature level 15 grant leases of this length. */
const LEGACY_LEASE_MS = 1_500;
/** Allows for an agent whose clock runs slower than ours. */
const CLOCK_DRIFT = 1.01;
/** Reports of removed nodes are deleted once this many reports are stored. */
const PRUNE_THRESHOLD = 100;

type Report = FencingReport & {
  readonly agentId: string;
  readonly reportedMs: number;
  readonly endedMs: number | null;
  /** When the agent sent the report, by its own clock and by ours. */
  readonly askedAtMs?: number;
  readonly sentMs?: number;
  /** When the server last responded to its agent, and when it last did so as a writable primary. */
  readonly respondedMs: number | null;
  readonly writableMs: number | null;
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
  /** Followers collect reports too, so that a new leader knows how long an agent has been silent. */
  readonly #reports = new Map<NodeKey, Report>();
  #pruneThreshold = PRUNE_THRESHOLD;
  readonly #grantedUntilMs = new Map<NodeKey, number>();
  readonly #transfers = new Map<string, Transfer>();
  readonly #waiters = new Set<Wakeup>();
  readonly #unsubscribe: readonly (() => void)[];
  #leaderSinceMs: number;

  constructor(options: LeaseOptions) {
    const { log, fleet, clock } = options;
    this.#options = options;
    // A single coordinator is the leader from its start, and its previous process may have granted leases.
    this.#leaderSinceMs = clock.monotonicMs();
    this.#unsubscribe = [
      log.onLeadership(({ isLeader }) => {
        if (isLeader) this.#leaderSinceMs = clock.monotonicMs();
        else this.#transfers.clear();
      }),
      fleet.listen({
        onLeaseRequest: (agentId, askedAtMs, nodes) => void this.#onRequest(agentId, askedAtMs, nodes),
        onLost: ({ id, hasGoneSilent }) => {
          for (const [key, report] of this.#reports)
            if (report.agentId === id) void this.#onAgentLost(key, report, hasGoneSilent === true);
        },
      }),
    ];
  }

  /** The agent that fences the node, or null. A partitioned agent still fences; an exited or hung one is `unable`. */
  agentOf(node: NodeRef): (AgentView & Pick<Report, "respondedMs" | "writableMs">) | null {
    const report = this.#reportOf(node);
    if (report === undefined) return null;
    const { state } = this.#options.replica;
    // The agent has not learnt yet that the observation is over, so it would not fence.
    if (report.isObserved === true && !isObserved(state, node.cluster)) return null;
    const inheritedMs = allows(state, "replicationEvidence")
      ? (primaryRecord(state, node.cluster)?.replication?.terms?.leaseMaxMs ?? LEASE_MS)
      : LEGACY_LEASE_MS;
    const leaseUntilMs = Math.max(
      this.#grantedUntilMs.get(nodeKey(node)) ?? 0,
      this.#leaderSinceMs + inheritedMs,
    );
    return {
      ...report,
      leaseUntilMs,
      zone: state.agents.get(report.agentId)?.zone ?? "",
    };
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
    const agentId = this.#reportOf(node)?.agentId;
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
    const report = this.#reports.get(nodeKey(node));
    if (report === undefined || report.state === "unable") return;
    fleet.lease(report.agentId, { askedAtMs: 0, granted: [node], refused: [] });
    const sentMs = clock.monotonicMs();
    const isAcknowledged = ({ reportedMs, state } = report): boolean =>
      reportedMs >= sentMs && state !== "following";
    const [wakeup, timeout] = [new Wakeup(), new AbortController()];
    const cancel = clock.deadline(ACK_TIMEOUT_MS, () => timeout.abort());
    this.#waiters.add(wakeup);
    while (!isAcknowledged(this.#reports.get(nodeKey(node))) && !timeout.signal.aborted)
      await wakeup.wait(timeout.signal);
    this.#waiters.delete(wakeup);
    cancel();
  }

  /** Discards the reports of an agent that was removed. Its servers then count as having no agent. */
  forgetAgent(agentId: string): void {
    for (const [key, report] of this.#reports) if (report.agentId === agentId) this.#reports.delete(key);
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
  }

  async #onRequest(agentId: string, askedAtMs: number, nodes: readonly GuardedNode[]): Promise<void> {
    const { log, replica, clock, fleet } = this.#options;
    for (const node of nodes) this.#storeReport(agentId, askedAtMs, node);
    if (this.#reports.size >= this.#pruneThreshold) this.#pruneRemovedNodes();
    for (const waiter of this.#waiters) waiter.wake();
    if (!log.leadership().isLeader) return;
    // A leader that was deposed without noticing fails here.
    const isConfirmed = await replica.readBarrier().then(
      () => true,
      () => false,
    );
    if (!isConfirmed || !log.leadership().isLeader) return;
    const nodesWith = (decision: string): readonly GuardedNode[] =>
      nodes.filter((each) => this.#decide(each) === decision);
    const terms = nodesWith("grant").map((each) => ({ node: each.node, ...this.#termsFor(each) }));
    for (const { node, leaseMs } of terms) {
      const untilMs = Math.max(this.#grantedUntilMs.get(nodeKey(node)) ?? 0, clock.monotonicMs() + leaseMs);
      this.#grantedUntilMs.set(nodeKey(node), untilMs);
    }
    const refused = nodesWith("refuse").map(({ node }) => node);
    const objections = Object.fromEntries(
      nodes.flatMap((each) => {
        const objection = takeoverObjection(primaryRecord(replica.state, each.node.cluster), each);
        return objection === null ? [] : [[nodeKey(each.node), objection]];
      }),
    );
    fleet.lease(agentId, { askedAtMs, granted: terms.map(({ node }) => node), refused, terms, objections });
  }

  /** Only the confirmed process of the committed primary learns the watched replicas, and not while they may change. */
  #termsFor({ node, runId }: GuardedNode): LeaseTerms {
    const { state } = this.#options.replica;
    const record = primaryRecord(state, node.cluster);
    const terms = record?.replication?.terms;
    if (record === undefined || terms === undefined || runId === undefined)
      return { id: "", leaseMs: LEASE_MS, watched: {} };
    const { id, leaseMs, watched } = terms;
    const isSettled = !this.#transfers.has(node.cluster) && !mayPredateRestore(state, record);
    return isSettled && runId === record.replication?.runId
      ? { id, leaseMs, watched }
      : { id: "", leaseMs, watched: {} };
  }

  #decide({
    node: { cluster, addr },
    state: fencing,
    ...report
  }: GuardedNode): "grant" | "refuse" | "ignore" {
    const { state } = this.#options.replica;
    // The other tool may promote any node without notice. That is no reason to predict a fence.
    if (report.isObserved === true) return isObserved(state, cluster) ? "grant" : "ignore";
    const record = primaryRecord(state, cluster);
    const transfer = this.#transfers.get(cluster);
    if (transfer !== undefined) {
      if (addr === transfer.holder) return "grant";
      // Without a lease in advance, a slow first renewal would get the new primary fenced right after its promotion.
      const isWaiting = fencing === "ready" || fencing === "fenced";
      if (addr === transfer.next && transfer.isAnnounced && isWaiting) return "grant";
      // Unless it is revoked, the old primary's lease just expires, so a false alarm stops no writes.
      const isExpiring = transfer.holder === null && addr === record?.to && !transfer.revoked.has(addr);
      return addr === transfer.next || isExpiring ? "ignore" : "refuse";
    }
    // No primary is recorded, or an earlier leader began a failover whose progress is still unknown.
    if (record === undefined || failoverInProgress(state, cluster) !== undefined) return "ignore";
    // Outside a transfer a fenced primary gets no lease, because another node may be promoted instead.
    if (addr === record.to) return fencing === "leading" || fencing === "unable" ? "grant" : "ignore";
    return mayPredateRestore(state, record) ? "ignore" : "refuse";
  }

  #storeReport(agentId: string, askedAtMs: number, { node, ...report }: GuardedNode): void {
    const { clock, onChange } = this.#options;
    const before = this.#reports.get(nodeKey(node));
    const reportedMs = clock.monotonicMs();
    const silentMs = report.liveness?.silentMs ?? null;
    const respondedMs = silentMs === null ? (before?.respondedMs ?? null) : reportedMs - silentMs;
    const writableMs =
      report.state === "leading" && silentMs !== null ? respondedMs : (before?.writableMs ?? null);
    this.#reports.set(nodeKey(node), {
      ...report,
      agentId,
      reportedMs,
      askedAtMs,
      sentMs: sentMsOf(before, askedAtMs, reportedMs),
      endedMs: null,
      respondedMs,
      writableMs,
    });
    const isNew =
      report.state !== before?.state ||
      report.runId !== before.runId ||
      report.termsId !== before.termsId ||
      report.liveness?.activity !== before.liveness?.activity;
    if (isNew || this.withheldSinceMs(node.cluster) !== null) onChange(node.cluster);
  }

  /** An agent that is silent while its Redis responds is hung, not partitioned, and would not fence it. */
  async #onAgentLost(key: NodeKey, report: Report, hasGoneSilent: boolean): Promise<void> {
    const { replica, responds, onChange, clock } = this.#options;
    const node = replica.state.nodes.get(key);
    if (node === undefined) return;
    if (hasGoneSilent && (!(await responds(node, report.runId ?? "")) || this.#reports.get(key) !== report))
      return;
    const endedMs = hasGoneSilent || report.state === "unable" ? null : clock.monotonicMs();
    this.#reports.set(key, { ...report, state: "unable", endedMs });
    onChange(node.cluster);
  }

  /** The agent's last report, or a placeholder if the agent has been unreachable since this coordinator started. */
  #reportOf(node: NodeRef): Report | undefined {
    const report = this.#reports.get(nodeKey(node));
    if (report !== undefined) return report;
    const { state } = this.#options.replica;
    const agentId = knownAgentOf(state, node);
    if (agentId === undefined) return undefined;
    const reportedMs = Number.NEGATIVE_INFINITY;
    const { clock } = this.#options;
    const hasEnded = fencingAgentOf(state, node) === undefined;
    const lostAgoMs = clock.wallMs() - (state.agents.get(agentId)?.sinceMs ?? 0) + AGENT_GRACE_MS;
    return {
      agentId,
      state: hasEnded ? "unable" : "leading",
      endedMs: hasEnded ? clock.monotonicMs() - lostAgoMs : null,
      isResumable: false,
      liveness: null,
      reportedMs,
      respondedMs: null,
      writableMs: null,
    };
  }

  #pruneRemovedNodes(): void {
    const { nodes } = this.#options.replica.state;
    for (const known of [this.#reports, this.#grantedUntilMs])
      for (const key of known.keys()) if (!nodes.has(key)) known.delete(key);
    this.#pruneThreshold = Math.max(PRUNE_THRESHOLD, 2 * this.#reports.size);
  }
}

/** Dates a report by the agent's time since its previous one. A restarted agent has another time origin. */
function sentMsOf(before: Report | undefined, askedAtMs: number, receivedMs: number): number {
  const elapsedMs = askedAtMs - (before?.askedAtMs ?? Infinity);
  if (before?.sentMs === undefined || elapsedMs < 0) return receivedMs;
  return Math.min(receivedMs, before.sentMs + elapsedMs * CLOCK_DRIFT);
}
