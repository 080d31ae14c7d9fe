/** Converts the lease requests and responses of Redis fencing to and from protobuf. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type {
  GuardedNodeSchema,
  LeaseRequest,
  LeaseSchema,
} from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { LEASE_MS } from "../model/lease.js";
import type { Activity, FencingReport, FencingState, GuardedNode, LeaseResponse } from "../model/lease.js";
import type { NodeRef } from "../model/node.js";
import { fromDuration, fromNodeRef } from "./values.js";

/** In order: primary, replica, replica that awaits promotion, fenced, and cannot be fenced. */
const STATES: readonly FencingState[] = ["leading", "following", "ready", "fenced", "unable"];
const ACTIVITIES: readonly Activity[] = ["responsive", "busy", "stopped", "stuck", "gone", "unknown"];

export function encodeLease({
  askedAtMs,
  granted,
  refused,
  terms = [],
  objections = {},
}: LeaseResponse): MessageInitShape<typeof LeaseSchema> {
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
): MessageInitShape<typeof GuardedNodeSchema> {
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
export function decodeLeaseRequest({ askedAtMs, nodes }: LeaseRequest): {
  readonly askedAtMs: number;
  readonly nodes: readonly GuardedNode[];
} {
  return {
    askedAtMs: fromDuration(askedAtMs, "the time of a lease request"),
    nodes: nodes.map(({ node, state, isResumable, activity, silentMs, isProcessVisible, ...more }) => ({
      node: fromNodeRef(node),
      // An unknown value from a newer agent guarantees nothing.
      state: STATES.find((known) => known === state) ?? "unable",
      isResumable,
      ...(more.isObserved ? { isObserved: true } : {}),
      ...(more.isStopping ? { isStopping: true } : {}),
      ...(more.runId === undefined ? {} : { runId: more.runId, termsId: more.termsId }),
      ...(more.upstreamRunId === ""
        ? {}
        : {
            upstream: {
              runId: more.upstreamRunId,
              silentMs: fromDuration(more.upstreamSilentMs, "the time since a primary responded"),
            },
          }),
      liveness:
        activity === ""
          ? null
          : {
              activity: ACTIVITIES.find((known) => known === activity) ?? "unknown",
              silentMs:
                silentMs === undefined ? null : fromDuration(silentMs, "the time since a server responded"),
              isProcessVisible,
            },
    })),
  };
}
