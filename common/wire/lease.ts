/** Converts the lease requests and responses of Redis fencing to and from protobuf. */
import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { LEASE_MS } from "../model/lease.js";
import type { Activity, FencingReport, FencingState, GuardedNode, LeaseResponse } from "../model/lease.js";
import type { NodeRef } from "../model/node.js";
import { fromDuration, fromNodeRef } from "./values.js";

/** In order: primary, replica, replica that awaits promotion, fenced, and cannot be fenced. */
const STATES: readonly FencingState[] = ["leading", "following", "ready", "fenced", "unable"];
const ACTIVITIES: readonly Activity[] = ["responsive", "busy", "stopped", "stuck", "gone", "unknown"];

export function encodeLease(lease: LeaseResponse): Init<typeof pb.LeaseSchema> {
  const { askedAtMs, granted, refused, terms = [], objections = {} } = lease;
  return {
    askedAtMs,
    durationMs: LEASE_MS,
    granted: [...granted],
    refused: [...refused],
    terms: [...terms],
    objections,
  };
}

export function encodeFencingReport(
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
export function decodeLeaseRequest({ askedAtMs, nodes }: pb.LeaseRequest): {
  readonly askedAtMs: number;
  readonly nodes: readonly GuardedNode[];
} {
  return { askedAtMs: fromDuration(askedAtMs, "the time of a lease request"), nodes: nodes.map(decodeNode) };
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
