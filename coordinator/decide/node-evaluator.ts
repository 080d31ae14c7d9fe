/** Collects the stored reports on one node as evidence, and derives this coordinator's verdict and vote. */
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { PROCESS_CHECK, freshnessMs } from "../../common/model/assignment.js";
import { nodeKey } from "../../common/model/node.js";
import { knownAgentOf } from "../state/state.js";
import { failoverInProgress } from "../state/failover/failover-records.js";
import { primaryPatienceMs } from "../state/failover/patience.js";
import { primaryRecord } from "../state/failover/primary.js";
import { allows } from "../state/features.js";
import type { NodeRecord } from "../state/model.js";
import { reportedRoleOf } from "./roles/checked-role.js";
import { toBallotEvidence, toEvidence } from "./evidence.js";
import type { Evidence, ObserverRole } from "./evidence.js";
import { expectedRunId, verifyProcess, withoutStaleLookups } from "./roles/process-identity.js";
import type { ReportStore } from "./report-store.js";
import { evaluateNode, evaluateUnchecked, stoppedVerdict } from "./verdict.js";
import type { Verdict } from "./verdict.js";
import { coordinatorObserverId } from "./context.js";
import type { DeciderContext, MemberVote } from "./context.js";

export type EvaluatedNode = {
  readonly evidence: readonly Evidence[];
  readonly verdict: Verdict;
  /** The Redis process that must respond at the node's address. Undefined if any may. */
  readonly runId?: string | undefined;
};

export class NodeEvaluator {
  readonly #context: DeciderContext;
  readonly #reports: ReportStore;

  constructor(context: DeciderContext, reports: ReportStore) {
    this.#context = context;
    this.#reports = reports;
  }

  /** Computes the verdict. `knownSinceMs`: when this coordinator first saw the node in the state. */
  evaluate(record: NodeRecord, cluster: ClusterConfig, knownSinceMs: number, nowMs: number): EvaluatedNode {
    const evaluated = this.#evaluateReports(record, cluster, knownSinceMs, nowMs);
    return record.isStopped === true
      ? { ...evaluated, verdict: stoppedVerdict(evaluated.verdict) }
      : evaluated;
  }

  #evaluateReports(
    record: NodeRecord,
    cluster: ClusterConfig,
    knownSinceMs: number,
    nowMs: number,
  ): EvaluatedNode {
    const agent = this.#context.localAgentOf(record);
    const evidence = this.evidenceOf(record, cluster, nowMs, agent);
    if (cluster.checks.length === 0) {
      const { declaredBy } = record;
      const isReturnAwaited =
        record.state === "down" &&
        declaredBy !== null &&
        (!this.#reports.observer(declaredBy).isConnected ||
          this.#isReportExpected(declaredBy, PROCESS_CHECK, evidence, knownSinceMs, nowMs));
      const isPassing = cluster.passWithoutChecks;
      return { evidence, verdict: evaluateUnchecked(evidence, { isPassing, isReturnAwaited }) };
    }
    const verdict = evaluateNode(evidence, {
      cluster,
      memberCount: this.#context.members().length,
      mayProbe: this.#context.mayProbe(record),
      needsLocalProof: this.#hasFailoverAgent(record, cluster, agent),
      patienceMs: cluster.failover === "auto" ? this.#patienceMs(record) : 0,
      isLocalExpected: (check) =>
        agent !== null && this.#isReportExpected(agent, check, evidence, knownSinceMs, nowMs),
    });
    const runId = this.#hasIdentity(record, cluster, agent)
      ? expectedRunId(this.#context.state, evidence, record)
      : undefined;
    return { evidence, verdict, runId };
  }

  vote(record: NodeRecord, { evidence, verdict }: EvaluatedNode): MemberVote {
    const reportedRole = reportedRoleOf(evidence);
    const vote = {
      epoch: record.epoch,
      policyRevision: this.#context.state.config.revision,
      verdict: verdict.state,
      isInformed: verdict.isInformed,
      isConclusive: verdict.isConclusive,
      cause: verdict.cause,
      ballot: {
        voter: this.#context.coordinatorId,
        verdict: verdict.state,
        rule: verdict.rule,
        evidence: evidence.map(toBallotEvidence),
      },
    };
    return reportedRole === undefined ? vote : { ...vote, reportedRole };
  }

  evidenceOf(
    record: NodeRecord,
    cluster: ClusterConfig,
    nowMs: number,
    agent = this.#context.localAgentOf(record),
  ): readonly Evidence[] {
    const byObserver = this.#reports.of(nodeKey(record));
    const checks = cluster.checks.length > 0 ? cluster.checks : [PROCESS_CHECK];
    const collected: Evidence[] = [];
    for (const [id, byCheck] of byObserver) {
      const role = this.#roleOf(id, agent);
      const observer = this.#reports.observer(id);
      for (const check of checks) {
        const history = byCheck.get(check.id);
        if (history !== undefined)
          collected.push(toEvidence({ observer: id, role, history }, check, observer, nowMs));
      }
    }
    const current = cluster.failoverPolicy?.connectBy === "ip" ? withoutStaleLookups(collected) : collected;
    return this.#hasIdentity(record, cluster, agent)
      ? verifyProcess(this.#context.state, current, record)
      : collected;
  }

  /** Whether the node is in a `failover: auto` cluster and has an agent, even one that is disconnected or has exited. */
  #hasFailoverAgent(record: NodeRecord, cluster: ClusterConfig, agent: string | null): boolean {
    if (cluster.failover !== "auto") return false;
    return (agent ?? record.declaredBy ?? knownAgentOf(this.#context.state, record)) !== undefined;
  }

  #hasIdentity(record: NodeRecord, cluster: ClusterConfig, agent: string | null): boolean {
    return this.#hasFailoverAgent(record, cluster, agent) && allows(this.#context.state, "verifiedRouting");
  }

  /** No other node can take the primary's traffic before a failover, so removing it earlier only closes connections. */
  #patienceMs({ cluster, addr, heldState }: NodeRecord): number {
    const { state } = this.#context;
    if (heldState === "down" || heldState === "unknown" || primaryRecord(state, cluster)?.to !== addr)
      return 0;
    const change = failoverInProgress(state, cluster);
    const isBeingReplaced = change?.from === null && change.to !== addr;
    return isBeingReplaced ? 0 : primaryPatienceMs(state, cluster);
  }

  #roleOf(observer: string, agent: string | null): ObserverRole {
    if (observer === coordinatorObserverId(this.#context.coordinatorId)) return "own";
    return observer === agent ? "local" : "peer";
  }

  /** Whether to wait for the agent's report. It gets time for the first one after it connects or the node is added. */
  #isReportExpected(
    agent: string,
    check: CheckConfig,
    evidence: readonly Evidence[],
    knownSinceMs: number,
    nowMs: number,
  ): boolean {
    const observer = this.#reports.observer(agent);
    if (!observer.isConnected) return false;
    const report = evidence.find((each) => each.observer === agent && each.check.id === check.id);
    if (report?.status === "inconclusive" || report?.status === "abstaining") return false;
    if (report !== undefined && report.status !== "unverified") return !report.isOverdue;
    return nowMs - Math.max(observer.sinceMs, knownSinceMs) < freshnessMs(check, observer.overloadLevel);
  }
}

/** Whether the coordinator checks a node continuously: it has no agent, or its recovery must be detected. */
export function isCheckedByCoordinator(record: NodeRecord, hasConnectedAgent: boolean): boolean {
  return !hasConnectedAgent || record.state === "down" || record.state === "degraded";
}
