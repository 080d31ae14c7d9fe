import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { parseAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import { andList } from "../../../common/text/name-list.js";
import { toUint64 } from "../../../common/wire/values.js";
import type { DrainedNodeSchema, HostDrainSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { serverName } from "../../render/haproxy/server-line.js";
import type { HostDrain, NodeRecord } from "../../state/model.js";
import { laggingProxyNames } from "../status/consequences.js";
import type { ControlContext } from "../context.js";

type DrainedNode = MessageInitShape<typeof DrainedNodeSchema>;

/** So long after a node was taken proxies may not have told of it yet. Milliseconds. */
const SETTLED_MS = 3_000;

/** How far the host of an agent is emptied. Only the leader hears what proxies say. */
export function hostDrainView(
  agentId: string,
  { by, reason, sinceMs, untilMs, waiting }: HostDrain,
  context: ControlContext,
): MessageInitShape<typeof HostDrainSchema> {
  const nodes = [...context.replica.state.nodes.values()].flatMap((node): DrainedNode[] => {
    const problem = waiting[nodeKey(node)];
    if (problem !== undefined) return [viewOf(node, "leads", problem)];
    return node.overlay?.host === agentId ? [takenView(node, context)] : [];
  });
  return {
    by: by.replace(/^api:/, ""),
    reason,
    since: timestampFromMs(sinceMs),
    ...(untilMs === null ? {} : { until: timestampFromMs(untilMs) }),
    nodes,
    isEmpty: nodes.every(({ state }) => state === "empty"),
  };
}

function takenView(node: NodeRecord, context: ControlContext): DrainedNode {
  const late = laggingProxyNames([node], context);
  const { clock } = context;
  const settledMs = clock.monotonicMs() - (clock.wallMs() - node.rotation.sinceMs) + SETTLED_MS;
  const told = toldOf(node, context);
  const connections = told.reduce((sum, { count }) => sum + count, 0);
  const isKnown = clock.monotonicMs() >= settledMs && told.every(({ askedMs }) => askedMs >= settledMs);
  return {
    ...viewOf(
      node,
      isKnown && late.length === 0 && connections === 0 ? "empty" : "draining",
      late.length === 0 ? "" : `${andList(late)} may still send requests to it`,
    ),
    ...(told.length === 0 ? {} : { connections: toUint64(connections) }),
  };
}

/** What each proxy that can tell has told of the connections to a node, and when it was asked. */
function toldOf(
  { cluster, addr }: NodeRecord,
  { replica, balancers }: Pick<ControlContext, "replica" | "balancers">,
): readonly { readonly count: number; readonly askedMs: number }[] {
  const configs = replica.state.config.value.balancers;
  const name = serverName(parseAddress(addr));
  return balancers
    .balancers()
    .filter((balancer) => configs[balancer.name]?.clusters.includes(cluster) === true)
    .flatMap(({ proxies }) => proxies.flatMap(({ health }) => health?.leaving ?? []))
    .map(({ connections, askedMs }) => ({ count: connections[name] ?? 0, askedMs }));
}

export function viewOf({ cluster, addr }: NodeRecord, state: string, problem = ""): DrainedNode {
  return { cluster, addr, state, problem };
}
