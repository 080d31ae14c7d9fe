/** Converts the lease requests and responses of Redis fencing to and from protobuf. */
import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { FOLLOWED_IDS_MAX } from "../../../common/model/redis/lease.js";
import type {
  Activity,
  FencingState,
  GuardedNode,
  LeaseRequest,
  LeaseResponse,
  ServerSample,
} from "../../../common/model/redis/lease.js";
import { nodeKey } from "../../../common/model/node.js";
import { fromDuration, fromNodeRef, invalidMessage } from "../../../common/wire/values.js";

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
    shortestLeaseMs = 0,
    mayRest = false,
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
    shortestLeaseMs,
    mayRest,
    isRelayed,
  };
}

/** Every granted node gets terms. @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function decodeLease(lease: pb.Lease): Required<LeaseResponse> {
  const { askedAtMs, durationMs, objections, livingRunIds, mayRest, isRelayed } = lease;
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
    shortestLeaseMs: fromDuration(lease.shortestLeaseMs, "the shortest lease"),
    mayRest,
    isRelayed,
  };
}

export function encodeLeaseRequest(
  { askedAtMs, nodes, needsRelay = false }: LeaseRequest,
  changes?: Init<typeof pb.LeaseChangesSchema>,
): Init<typeof pb.LeaseRequestSchema> {
  return { askedAtMs, needsRelay, nodes: nodes.map(encodeNode), changes };
}

function encodeNode(report: GuardedNode): Init<typeof pb.GuardedNodeSchema> {
  const { node, state, isResumable, runId, liveness, upstream, sample, followed } = report;
  return {
    node,
    state,
    isResumable,
    runId,
    sample,
    followed: followed && { runId: followed.runId, replicationIds: [...followed.replicationIds] },
    termsId: report.termsId ?? "",
    isObserved: report.isObserved === true,
    isStopping: report.isStopping === true,
    upstreamRunId: upstream?.runId ?? "",
    upstreamSilentMs: upstream?.silentMs ?? 0,
    upstreamOffset: upstream?.offset,
    activity: liveness?.activity ?? "",
    silentMs: liveness?.silentMs ?? undefined,
    isProcessVisible: liveness?.isProcessVisible === true,
  };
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
  const { state, runId, termsId, upstreamRunId, upstreamSilentMs, upstreamOffset, followed } = wire;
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
        ...(upstreamOffset !== undefined && isCount(upstreamOffset) && { offset: upstreamOffset }),
      },
    }),
    ...(followed !== undefined && {
      followed: { runId: followed.runId, replicationIds: followed.replicationIds.slice(0, FOLLOWED_IDS_MAX) },
    }),
    ...(wire.sample !== undefined && { sample: decodeFigures(wire.sample) }),
    liveness: wire.activity === "" ? null : decodeLiveness(wire),
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function decodeFigures({ outline, offset, keys, aofBytes }: ServerSample): ServerSample {
  if (isCount(offset) && isCount(keys) && isCount(aofBytes)) return { outline, offset, keys, aofBytes };
  throw invalidMessage(
    `a server's sample has the figures ${offset}, ${keys} and ${aofBytes}, expected at least 0`,
  );
}

function isCount(value: number): boolean {
  return Number.isFinite(value) && value >= 0;
}

function decodeLiveness({ activity, silentMs, isProcessVisible }: pb.GuardedNode) {
  return {
    activity: ACTIVITIES.find((known) => known === activity) ?? "unknown",
    silentMs: silentMs === undefined ? null : fromDuration(silentMs, "the time since a server responded"),
    isProcessVisible,
  };
}
