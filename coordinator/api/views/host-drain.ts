import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { nodeKey } from "../../../common/model/node.js";
import { DEFAULT_DRAIN_TIMEOUT_MS } from "../../../common/model/restart.js";
import { formatDuration } from "../../../common/text/duration.js";
import { andList } from "../../../common/text/name-list.js";
import { toUint64, optionalTime } from "../../../common/wire/values.js";
import type { DrainedNodeSchema, HostDrainSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { HostDrain, NodeRecord } from "../../state/model.js";
import type { ControlContext } from "../context.js";
import { drainStatusOf } from "./drain-status.js";

type DrainedNode = MessageInitShape<typeof DrainedNodeSchema>;

/** When a draining node was last seen to get new requests. Its drain timeout counts from then. Unix milliseconds. */
const lastRoutedMs = new WeakMap<NodeRecord["rotation"], number>();

/** The progress of a host drain. Only the leader receives the proxies' reports. */
export function hostDrainView(
  agentId: string,
  { by, reason, sinceMs, untilMs, waiting, drainTimeoutMs = DEFAULT_DRAIN_TIMEOUT_MS }: HostDrain,
  context: ControlContext,
): MessageInitShape<typeof HostDrainSchema> {
  const nodes = [...context.replica.state.nodes.values()].flatMap((node): DrainedNode[] => {
    const problem = waiting[nodeKey(node)];
    if (problem !== undefined) return [drainedNodeView(node, "leads", problem)];
    return node.overlay?.host === agentId ? [drainProgressView(node, drainTimeoutMs, context)] : [];
  });
  return {
    by: by.replace(/^api:/, ""),
    reason,
    since: timestampFromMs(sinceMs),
    until: optionalTime(untilMs),
    nodes,
    isEmpty: nodes.every(({ state }) => state === "empty"),
  };
}

function drainProgressView(node: NodeRecord, drainTimeoutMs: number, context: ControlContext): DrainedNode {
  const { unconfirmed, isCached, connections, hasCounts, isCurrent, hasUncounted } = drainStatusOf(
    node,
    context,
  );
  const { rotation } = node;
  const nowMs = context.clock.wallMs();
  const senders = [...unconfirmed, ...(isCached === true ? ["discovery clients"] : [])];
  if (senders.length > 0) lastRoutedMs.set(rotation, nowMs);
  const isWaiting = hasUncounted && nowMs - (lastRoutedMs.get(rotation) ?? rotation.sinceMs) < drainTimeoutMs;
  const waiting = isWaiting
    ? `waiting ${formatDuration(drainTimeoutMs)} for requests that no proxy counts`
    : "";
  const problem = senders.length > 0 ? `${andList(senders)} may still send requests to it` : waiting;
  const state = isCurrent && problem === "" && connections === 0 ? "empty" : "draining";
  return {
    ...drainedNodeView(node, state, problem),
    ...(hasCounts && { connections: toUint64(connections) }),
  };
}

/** `state` is a wire value: "leads" (still the primary), "kept" (has another override), "draining" or "empty". */
export function drainedNodeView({ cluster, addr }: NodeRecord, state: string, problem = ""): DrainedNode {
  return { cluster, addr, state, problem };
}
