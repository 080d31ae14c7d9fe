/** Converts the lease requests and responses of Redis fencing to and from protobuf. */
import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { TIMING } from "../model/failover-timing.js";
import type {
  Activity,
  FencingReport,
  FencingState,
  GuardedNode,
  LeaseRequest,
  LeaseResponse,
} from "../model/lease.js";
import { nodeKey } from "../model/node.js";
import type { NodeRef } from "../model/node.js";
import { fromDuration, fromNodeRef } from "./values.js";

/** In order: primary, replica, replica that awaits promotion, fenced, and cannot be fenced. */
const STATES: readonly FencingState[] = ["leading", "following", "ready", "fenced", "unable"];
const ACTIVITIES: readonly Activity[] = ["responsive", "busy", "stopped", "stuck", "gone", "unknown"];

export function encodeLease(lease: LeaseResponse): Init<typeof pb.LeaseSchema> {
  const {
    askedAtMs,
    granted,
    refused,
    terms = [],
    objections = {},
    livingRunIds = [],
    isRelayed = false,
  } = lease;
  return {
    askedAtMs,
    durationMs: TIMING.leaseMinMs,
    granted: [...granted],
    refused: [...refused],
    terms: [...terms],
    objections,
    livingRunIds: [...livingRunIds],
    isRelayed,
  };
}

/** Every granted node gets terms. @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function decodeLease(lease: pb.Lease): Required<LeaseResponse> {
  const { askedAtMs, durationMs, objections, livingRunIds, isRelayed } = lease;
  const granted = lease.granted.map(fromNodeRef);
  const termsByNode = new Map(lease.terms.map((terms) => [nodeKey(fromNodeRef(terms.node)), terms]));
  const terms = granted.map((node) => {
    const {
      id = "",
      leaseMs = durationMs,
      watched = {},
      trustsCounters = false,
    } = termsByNode.get(nodeKey(node)) ?? {};
    return { node, id, leaseMs: fromDuration(leaseMs, "the lease duration"), watched, trustsCounters };
  });
  return {
    askedAtMs,
    granted,
    refused: lease.refused.map(fromNodeRef),
    terms,
    objections,
    livingRunIds,
    isRelayed,
  };
}

export function encodeLeaseRequest({ nodes, ...request }: LeaseRequest): Init<typeof pb.LeaseRequestSchema> {
  return { ...request, nodes: nodes.map(({ node, ...report }) => encodeFencingReport(node, report)) };
}

function encodeFencingReport(
  node: NodeRef,
  { liveness, upstream, ...report }: FencingReport,
): Init<typeof pb.GuardedNodeSchema> {
  const base = {
    node,
    ...report,
    upstreamRunId: upstream?.runId ?? "",
    upstreamSilentMs: upstream?.silentMs ?? 0,
  };
  if (liveness === null) return base;
  const { activity, silentMs, isProcessVisible } = liveness;
  return { ...base, activity, isProcessVisible, ...(silentMs === null ? {} : { silentMs }) };
}

/** @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function decodeLeaseRequest({ askedAtMs, nodes, needsRelay }: pb.LeaseRequest): LeaseRequest {
  return {
    askedAtMs: fromDuration(askedAtMs, "the time of a lease request"),
    nodes: nodes.map(decodeNode),
    needsRelay,
  };
}

function decodeNode(wire: pb.GuardedNode): GuardedNode {
  const { state, runId, termsId, upstreamRunId, upstreamSilentMs } = wire;
  return {
    node: fromNodeRef(wire.node),
    // An unknown value from a newer agent guarantees nothing.
    state: STATES.find((known) => known === state) ?? "unable",
    isResumable: wire.isResumable,
    ...(wire.isObserved && { isObserved: true }),
    ...(wire.isStopping && { isStopping: true }),
    ...(runId !== undefined && { runId, termsId }),
    ...(upstreamRunId !== "" && {
      upstream: {
        runId: upstreamRunId,
        silentMs: fromDuration(upstreamSilentMs, "the time since a primary responded"),
      },
    }),
    liveness: wire.activity === "" ? null : decodeLiveness(wire),
  };
}

function decodeLiveness({ activity, silentMs, isProcessVisible }: pb.GuardedNode) {
  return {
    activity: ACTIVITIES.find((known) => known === activity) ?? "unknown",
    silentMs: silentMs === undefined ? null : fromDuration(silentMs, "the time since a server responded"),
    isProcessVisible,
  };
}
