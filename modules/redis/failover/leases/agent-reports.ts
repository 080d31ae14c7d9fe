/** The newest report of each Redis server's agent. Followers collect them too, so that a new leader starts with them. */
import type { Clock } from "../../../../common/async/clock.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { GuardedNode } from "../../../../common/model/redis/lease.js";
import { nodeKey } from "../../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../../common/model/node.js";
import { AGENT_GRACE_MS } from "../../../../common/model/lost-agents.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import { fencingAgentOf, knownAgentOf } from "../../../../coordinator/state/state.js";
import { primaryRecord } from "../../../../coordinator/state/failover/primary.js";
import type { AgentView } from "../view.js";

export type AgentReport = Omit<AgentView, "zone" | "networkIdentity" | "leaseUntilMs" | "isHostFailing"> & {
  readonly agentId: string;
  /** When the agent sent the report, by its own clock. */
  readonly askedAtMs?: number;
  readonly needsRelay?: boolean | undefined;
  /** When the server last responded to its agent, and when it last did so as a writable primary. */
  readonly respondedMs: number | null;
  readonly writableMs: number | null;
};

/** Who sent a report and when, and which coordinator passed it on. */
export type ReportOrigin = Pick<AgentReport, "agentId" | "needsRelay" | "relayedBy"> & {
  readonly askedAtMs: number;
  /** From `AgentReports.date`. */
  readonly sentMs: number;
};

type DatedRequest = Pick<ReportOrigin, "askedAtMs" | "sentMs"> & { readonly receivedMs: number };

/** The longest stall after which requests are still dated correctly. */
const STALL_MAX_MS = 24 * 3_600_000;
/** Allows for an agent whose clock runs slower than ours. */
const CLOCK_DRIFT = 1.01;
/** Reports of removed nodes are deleted once this many reports are stored. */
const PRUNE_THRESHOLD = 100;

/** Whether a report still describes the present. */
export function isFreshAt(nowMs: number, report: Pick<AgentView, "reportedMs"> | null): boolean {
  return report !== null && nowMs - report.reportedMs < TIMING.freshMs;
}

export class AgentReports {
  readonly #replica: Pick<Replica, "state">;
  readonly #clock: Clock;
  readonly #reports = new Map<NodeKey, AgentReport>();
  /** The newest request of each agent's last two processes. A stalled coordinator reads their streams in any order. */
  readonly #requests = new Map<string, readonly DatedRequest[]>();
  readonly #startedMs: number;
  #pruneThreshold = PRUNE_THRESHOLD;

  constructor(replica: Pick<Replica, "state">, clock: Clock) {
    this.#replica = replica;
    this.#clock = clock;
    this.#startedMs = clock.monotonicMs();
  }

  received(node: NodeRef): AgentReport | undefined {
    return this.#reports.get(nodeKey(node));
  }

  /** The agent's last report, or a placeholder if the agent has been unreachable since this coordinator started. */
  of(node: NodeRef): AgentReport | undefined {
    const { state } = this.#replica;
    const report = this.received(node);
    const agentId = report === undefined ? knownAgentOf(state, node) : undefined;
    if (agentId === undefined) return report;
    const former = this.#beforeRename(agentId, node);
    if (former !== undefined) return former;
    const hasEnded = fencingAgentOf(state, node) === undefined;
    const lostAgoMs = this.#clock.wallMs() - (state.agents.get(agentId)?.sinceMs ?? 0) + AGENT_GRACE_MS;
    return {
      agentId,
      state: hasEnded ? "unable" : "leading",
      endedMs: hasEnded ? this.#clock.monotonicMs() - lostAgoMs : null,
      isResumable: false,
      liveness: null,
      reportedMs: Number.NEGATIVE_INFINITY,
      awaitedSinceMs: this.#startedMs,
      respondedMs: null,
      writableMs: null,
    };
  }

  /** When a request was sent, on this coordinator's clock. That is long before its arrival if this process was stalled. */
  date(agentId: string, askedAtMs: number): number {
    const nowMs = this.#clock.monotonicMs();
    const known = this.#requests.get(agentId) ?? [];
    const last = known.find((each) => isSameProcess(each, askedAtMs, nowMs));
    const elapsedMs = askedAtMs - (last?.askedAtMs ?? -Infinity);
    const sentMs = Math.min(nowMs, (last?.sentMs ?? 0) + elapsedMs * CLOCK_DRIFT);
    if (elapsedMs >= 0) {
      const other = known.filter((each) => each !== last).slice(0, 1);
      this.#requests.set(agentId, [{ askedAtMs, sentMs, receivedMs: nowMs }, ...other]);
    }
    return sentMs;
  }

  /** Returns whether the report may change a plan. One that a newer report has overtaken on another route is dropped. */
  store(origin: ReportOrigin, report: GuardedNode): boolean {
    const key = nodeKey(report.node);
    const before = this.#reports.get(key);
    const { sentMs, askedAtMs } = origin;
    const elapsedMs = askedAtMs - (before?.askedAtMs ?? -Infinity);
    if (sentMs < (before?.sentMs ?? -Infinity)) return false;
    const reportedMs = this.#clock.monotonicMs();
    const silentMs = report.liveness?.silentMs ?? null;
    const respondedMs = silentMs === null ? (before?.respondedMs ?? null) : reportedMs - silentMs;
    const isWritable = report.state === "leading" && silentMs !== null && !this.#hasRestarted(report);
    const writableMs = isWritable ? sentMs - silentMs : (before?.writableMs ?? null);
    // An agent that has just started reports a stored run ID, which it has not seen itself.
    const isSameAgent = elapsedMs >= 0 && elapsedMs < TIMING.rareMs && before?.liveness?.silentMs != null;
    const formerRunId = isSameAgent
      ? before?.runId === report.runId
        ? before?.formerRunId
        : before?.runId
      : undefined;
    // Requests may still arrive directly although the responses do not.
    const relayedBy = origin.relayedBy ?? (origin.needsRelay === true ? before?.relayedBy : undefined);
    const wasAbsent = before?.endedMs !== null || reportedMs - before.reportedMs >= TIMING.absentMs;
    // Every field is named, because spreads would be the largest cost of a report.
    this.#reports.set(key, {
      state: report.state,
      isResumable: report.isResumable,
      liveness: report.liveness,
      runId: report.runId,
      termsId: report.termsId,
      upstream: report.upstream,
      followed: report.followed,
      isObserved: report.isObserved,
      isStopping: report.isStopping,
      sample: report.sample,
      agentId: origin.agentId,
      askedAtMs,
      needsRelay: origin.needsRelay,
      relayedBy,
      formerRunId,
      reportedMs,
      sentMs,
      endedMs: null,
      returnedMs: wasAbsent ? reportedMs : before.returnedMs,
      respondedMs,
      writableMs,
    } satisfies Record<keyof Omit<AgentReport, "awaitedSinceMs" | "wasReset">, unknown>);
    if (this.#reports.size >= this.#pruneThreshold) this.#pruneRemovedNodes();
    return (
      report.state !== before?.state ||
      report.runId !== before.runId ||
      report.termsId !== before.termsId ||
      report.isStopping !== before.isStopping ||
      report.liveness?.isProcessVisible !== before.liveness?.isProcessVisible ||
      report.liveness?.activity !== before.liveness?.activity
    );
  }

  /** The agent's stream has ended without a timeout, so the agent may have exited. Returns its servers' clusters. */
  onEnded(agentId: string, wasReset: boolean): readonly string[] {
    const reports = [...this.#reports].filter(([, report]) => report.agentId === agentId);
    for (const [key, report] of reports) {
      const endedMs = report.state === "unable" ? null : this.#clock.monotonicMs();
      this.#reports.set(key, { ...report, state: "unable", endedMs, wasReset });
    }
    return reports.flatMap(([key]) => this.#replica.state.nodes.get(key)?.cluster ?? []);
  }

  /** Discards the reports of an agent that was removed. Its servers then count as having no agent. */
  forget(agentId: string): void {
    this.#requests.delete(agentId);
    for (const [key, report] of this.#reports) if (report.agentId === agentId) this.#reports.delete(key);
  }

  /** An agent whose stream ended before its cluster was renamed cannot report under the new name. */
  #beforeRename(agentId: string, { addr }: NodeRef): AgentReport | undefined {
    const { nodes } = this.#replica.state;
    return [...this.#reports].findLast(
      ([key, report]) =>
        report.agentId === agentId && report.endedMs !== null && !nodes.has(key) && key.endsWith(`/${addr}`),
    )?.[1];
  }

  /** Writes after an unfenced restart do not count, because the replicas would look disconnected for the whole downtime. */
  #hasRestarted({ node, runId }: GuardedNode): boolean {
    const record = primaryRecord(this.#replica.state, node.cluster);
    return record?.to === node.addr && !!runId && runId !== (record.replication?.runId ?? runId);
  }

  #pruneRemovedNodes(): void {
    for (const key of this.#reports.keys())
      if (!this.#replica.state.nodes.has(key)) this.#reports.delete(key);
    this.#pruneThreshold = Math.max(PRUNE_THRESHOLD, 2 * this.#reports.size);
  }
}

/** Each process of an agent has a random time origin. If two are close by chance, the mistake lasts for a minute. */
function isSameProcess(last: DatedRequest, askedAtMs: number, nowMs: number): boolean {
  const elapsedMs = askedAtMs - last.askedAtMs;
  return Math.abs(elapsedMs) < STALL_MAX_MS && (elapsedMs >= 0 || nowMs - last.receivedMs < TIMING.calmMs);
}
