import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { effectiveTags, ownTags } from "../../../common/model/tags.js";
import { nodeStateToWire, evidenceToWire } from "../../../common/wire/ballot.js";
import type { NodeSchema, CheckStatusSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { returnAtMs } from "../../state/nodes/damping.js";
import { clusterConfig } from "../../state/state.js";
import type { NodeRecord } from "../../state/model.js";
import type { ControlContext } from "../context.js";
import { roleAnomalyOf } from "../status/role-anomaly.js";
import { effectiveRotationOf, routedRole } from "../status/effective-rotation.js";
import { replicaReadsOf } from "../status/replica-reads.js";
import { rotationReasonText } from "../status/rotation-text.js";
import { optionalTime } from "../../../common/wire/values.js";
import { requestFailuresView } from "./request-failures.js";

/** A node's committed record, with its latest observations. */
export function nodeView(node: NodeRecord, context: ControlContext): MessageInitShape<typeof NodeSchema> {
  const evidence = context.knowledge.evidenceOf(node);
  const latencies = evidence.filter((each) => each.outcome === "passed").map((each) => each.latencyMs);
  const effective = effectiveRotationOf(node, context.replica.state, context.clock.wallMs());
  const { place } = effective ?? node.rotation;
  const cluster = clusterConfig(context.replica.state, node.cluster);
  return {
    cluster: node.cluster,
    addr: node.addr,
    state: nodeStateToWire(node.state),
    cause: currentCauseOf(node, context),
    since: timestampFromMs(node.sinceMs),
    cutIndex: BigInt(node.cutIndex),
    active: place === "in",
    overlay: node.overlay?.kind ?? "",
    overlayReason: node.overlay?.reason ?? "",
    overlayUntil: optionalTime(node.overlay?.untilMs),
    source: node.source,
    attributes: { ...node.attributes },
    tags: [...effectiveTags(cluster ?? {}, { tags: ownTags(node), role: null })],
    facts: { ...context.knowledge.factsOf(node) },
    warnings: [...context.knowledge.warningsOf(node)],
    latencyMs: latencies.length === 0 ? 0 : Math.min(...latencies),
    agent: context.fleet.localAgentOf(node) ?? "",
    rotation: place,
    rotationRule: node.overlay?.kind ?? effective?.rule ?? node.rotation.rule,
    rotationReason: effective?.reason ?? rotationReasonText(node, context),
    rotationSince: timestampFromMs(node.rotation.sinceMs),
    ...(node.rotation.rule === "damping" ? { rotationUntil: timestampFromMs(returnAtMs(node.damping)) } : {}),
    role: node.role ?? "",
    routedRole: routedRole(context.replica.state, node) ?? "",
    reads: replicaReadsOf(node, context) ?? "",
    requestFailures: requestFailuresView(node, context),
    roleNote: roleAnomalyOf(node, context)?.text ?? "",
  };
}

/** The present cause of a node's state. For an unknown node, the rule behind this coordinator's verdict, if there is one. */
export function currentCauseOf(node: NodeRecord, { knowledge }: Pick<ControlContext, "knowledge">): string {
  if (node.state === "healthy") return node.cause;
  return (
    (node.state === "unknown" ? knowledge.ballotOf(node)?.rule : knowledge.presentCauseOf(node)) ?? node.cause
  );
}

/** Every check of a node, with each observer's latest observation. */
export function checkViews(
  node: NodeRecord,
  context: ControlContext,
): MessageInitShape<typeof CheckStatusSchema>[] {
  const checks = context.replica.state.config.value.clusters[node.cluster]?.checks ?? [];
  const evidence = context.knowledge.evidenceOf(node);
  return checks.map((check) => ({
    cluster: node.cluster,
    addr: node.addr,
    check: check.id,
    type: check.type,
    everyMs: check.everyMs,
    timeoutMs: check.timeoutMs,
    fall: check.fall,
    rise: check.rise,
    observers: evidence.filter((each) => each.check === check.id).map(evidenceToWire),
  }));
}
