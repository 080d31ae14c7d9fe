/** Collects the stored reports on one node as evidence, and derives this coordinator's verdict and vote. */
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { PROCESS_CHECK, freshnessMs } from "../../common/model/assignment.js";
import { nodeKey } from "../../common/model/node.js";
import { rulesOf } from "../cluster-types/rules-of.js";
import type { NodeRecord } from "../state/model.js";
import { reportedRoleOf } from "./checked-role.js";
import { toBallotEvidence, toEvidence } from "../evidence/evidence.js";
import type { Evidence, ObserverRole } from "../evidence/evidence.js";
import type { ReportStore } from "../evidence/report-store.js";
import { evaluateNode, evaluateUnchecked, stoppedVerdict } from "./verdict.js";
import type { Verdict } from "./verdict.js";
import { coordinatorObserverId } from "./context.js";
import type { DeciderContext, MemberVote } from "./context.js";

export type EvaluatedNode = {
  readonly evidence: readonly Evidence[];
  readonly verdict: Verdict;
  /** The process that must respond at the node's address. Undefined if any may. */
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
    const { state } = this.#context;
    const rules = rulesOf(cluster);
    const node = { record, cluster, agent };
    const verdict = evaluateNode(evidence, {
      cluster,
      memberCount: this.#context.members().length,
      mayProbe: this.#context.mayProbe(record),
      rules: rules.verdictRules(state, node),
      isLocalExpected: (check) =>
        agent !== null && this.#isReportExpected(agent, check, evidence, knownSinceMs, nowMs),
    });
    return { evidence, verdict, runId: rules.expectedRunId(state, node, evidence) };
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
    return rulesOf(cluster).screenEvidence(this.#context.state, { record, cluster, agent }, collected);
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
