/** The committed evidence that a node fails real requests. */
import type { PolicyConfig } from "../../../common/config/schema/cluster.js";
import { failedRequestsText, requestEvidenceText } from "../../../common/display/request-text.js";
import type { UnhealthyNode } from "../../../common/model/incident.js";
import { nodeKey } from "../../../common/model/node.js";
import type { Transition } from "../../../common/model/decision.js";
import type { NodeState } from "../../../common/model/node.js";
import type { RequestFailures } from "../../../common/model/requests.js";
import { formatSpan } from "../../../common/text/duration.js";
import { ACCEPTED } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { CommandResult, NodeRecord } from "../model.js";
import { clusterConfig, clusterNodes, heldStateOf } from "../state.js";
import type { SharedErrorsCondition } from "../tier/model.js";

const EJECTION_FIRST_MS = 30_000;
const EJECTION_MAX_MS = 300_000;

/** Whether real requests show that the node fails, so that it must get no traffic while another node works. */
export function failsRequests(node: NodeRecord, policy: PolicyConfig): boolean {
  const phase = node.requestFailures?.phase;
  if (phase === "down") return heldStateOf(node) === "down";
  return phase === "ejected" && policy.ejectsOutliers === true && node.role !== "primary";
}

/** The evidence against a node that passes its checks, if there is any. */
export function outlierEvidenceOf(node: NodeRecord): RequestFailures | undefined {
  return heldStateOf(node) === "down" ? undefined : node.requestFailures;
}

/** How an incident describes an outlier. */
export function outlierCauseOf(node: NodeRecord): Pick<UnhealthyNode, "cause" | "isOutlier"> | undefined {
  const evidence = outlierEvidenceOf(node);
  return evidence && { cause: requestEvidenceText(evidence), isOutlier: true };
}

/** When an ejected node is tried again at the latest, in Unix milliseconds. */
export function ejectionEndMs({ sinceMs, ejections }: RequestFailures): number {
  return sinceMs + Math.min(EJECTION_MAX_MS, EJECTION_FIRST_MS * 2 ** (ejections - 1));
}

/**
 * Drops the evidence when a down node passes its checks, so that it never delays the return. Unless `someNodePasses`,
 * a response from a server that was gone is enough.
 */
export function withCurrentFailures(
  { state }: ApplyContext,
  node: NodeRecord,
  { to, symptom, isConclusive }: Transition,
): NodeRecord {
  if (heldStateOf(node) !== "down" || node.requestFailures === undefined) return node;
  if (isPassing(to)) return withoutFailures(node);
  const isBack =
    (node.isConclusive || node.symptom === "unreachable") && !isConclusive && symptom === "erring";
  const policy = clusterConfig(state, node.cluster)?.policy;
  if (!isBack || policy === undefined) return node;
  return someNodePasses(clusterNodes(state, node.cluster), policy) ? node : withoutFailures(node);
}

/** Whether a node passes its checks, has no override, and is not ejected. */
export function someNodePasses(nodes: readonly NodeRecord[], policy: PolicyConfig): boolean {
  return nodes.some(
    (node) => node.overlay === null && isPassing(heldStateOf(node)) && !failsRequests(node, policy),
  );
}

function isPassing(state: NodeState): boolean {
  return state === "healthy" || state === "degraded";
}

function withoutFailures({ requestFailures: _dropped, ...node }: NodeRecord): NodeRecord {
  return node;
}

/** A finding applies only while the node has the `epoch` and the last decision (`cutIndex`) that it was made for. */
export type RequestFinding = Pick<NodeRecord, "addr" | "epoch" | "cutIndex"> & {
  /** Null drops the evidence. */
  readonly failures: Omit<RequestFailures, "sinceMs"> | null;
};

type NoteRequestsCommand = {
  readonly type: "noteRequests";
  readonly cluster: string;
  readonly findings: readonly RequestFinding[];
};

export function noteRequests(
  context: ApplyContext,
  { cluster, findings }: NoteRequestsCommand,
): CommandResult {
  for (const { addr, epoch, cutIndex, failures } of findings) {
    const node = context.state.nodes.get(nodeKey({ cluster, addr }));
    if (node?.epoch !== epoch || node.cutIndex !== cutIndex) continue;
    const requestFailures = failures && { ...failures, sinceMs: context.atMs };
    context.replaceNode(requestFailures === null ? withoutFailures(node) : { ...node, requestFailures });
    const { phase = "resolved", requests = 0, failed = 0 } = failures ?? {};
    const message = describeFinding(requestFailures);
    context.emit({ type: "requests", cluster, addr, message, data: { phase, requests, failed } });
  }
  return ACCEPTED;
}

/** Starts the trial of an ejected node early. Without a trial, its earlier errors would eject it again. */
export function endEjection(context: ApplyContext, node: NodeRecord): void {
  const { cluster, addr, epoch, cutIndex, requestFailures } = node;
  if (requestFailures?.phase !== "ejected") return;
  const failures = { ...requestFailures, phase: "trial" } as const;
  noteRequests(context, { type: "noteRequests", cluster, findings: [{ addr, epoch, cutIndex, failures }] });
}

function describeFinding(failures: RequestFailures | null): string {
  if (failures === null) return "client requests no longer count against it";
  const evidence = requestEvidenceText(failures);
  switch (failures.phase) {
    case "down":
      return `fails its checks, and ${evidence}`;
    case "reported":
      return `passes its checks, but ${evidence}`;
    case "ejected":
      return `ejected for up to ${formatSpan(ejectionEndMs(failures) - failures.sinceMs)}: ${evidence}`;
    case "trial":
      return "ejection ended; the node is tried again";
  }
}

export function emitSharedErrorsEvent(
  context: ApplyContext,
  condition: SharedErrorsCondition,
  isOver: boolean,
): void {
  const { cluster, requests, failed } = condition;
  context.emit({
    type: "requests",
    cluster,
    message: isOver
      ? "Requests no longer fail across the cluster"
      : `Across the cluster, ${failedRequestsText(condition)}`,
    data: isOver ? { phase: "resolved", requests: 0, failed: 0 } : { phase: "shared", requests, failed },
  });
}
