import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { parseAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import { andList } from "../../../common/text/name-list.js";
import { toUint64 } from "../../../common/wire/values.js";
import type { DrainedNodeSchema, HostDrainSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { serverName } from "../../render/haproxy/server-line.js";
import type { DrainStatus } from "../../restart/view.js";
import type { HostDrain, NodeRecord } from "../../state/model.js";
import { laggingProxyNames } from "../status/consequences.js";
import type { ControlContext } from "../context.js";

type DrainedNode = MessageInitShape<typeof DrainedNodeSchema>;

/** Proxies' connection counts are trusted only from this long after a node has left rotation. */
const SETTLED_MS = 3_000;

/** The progress of a host drain. Only the leader receives the proxies' reports. */
export function hostDrainView(
  agentId: string,
  { by, reason, sinceMs, untilMs, waiting }: HostDrain,
  context: ControlContext,
): MessageInitShape<typeof HostDrainSchema> {
  const nodes = [...context.replica.state.nodes.values()].flatMap((node): DrainedNode[] => {
    const problem = waiting[nodeKey(node)];
    if (problem !== undefined) return [drainedNodeView(node, "leads", problem)];
    return node.overlay?.host === agentId ? [drainProgressView(node, context)] : [];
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

type DrainContext = Pick<ControlContext, "replica" | "balancers" | "clock">;

/** The progress of a drain for a rolling restart, which must also know about proxies that report nothing. */
export function drainStatusOf(node: NodeRecord, context: DrainContext): DrainStatus {
  const configs = context.replica.state.config.value.balancers;
  const balancers = context.balancers
    .balancers()
    .filter(({ name }) => configs[name]?.clusters.includes(node.cluster) === true);
  const { lagging, reports, connections, isKnown } = drainProgress(node, context);
  // The proxies of a load balancer that cannot be rendered keep their configuration, and so count as in sync.
  const stuck = balancers.filter(({ refusals }) => refusals.length > 0).map(({ name }) => name);
  const isReported = balancers.every(({ proxies }) =>
    proxies.every(({ health }) => health?.leaving !== undefined),
  );
  return {
    unconfirmed: [...lagging, ...stuck],
    isSettled: context.clock.wallMs() - node.rotation.sinceMs >= SETTLED_MS,
    connections,
    countedAtMs: isKnown && isReported ? Math.min(...reports.map(({ askedMs }) => askedMs)) : -Infinity,
  };
}

function drainProgress(node: NodeRecord, context: DrainContext) {
  const lagging = laggingProxyNames([node], context);
  const { clock } = context;
  const settledMs = clock.monotonicMs() - (clock.wallMs() - node.rotation.sinceMs) + SETTLED_MS;
  const reports = connectionReports(node, context);
  const connections = reports.reduce((sum, { count }) => sum + count, 0);
  const isKnown = clock.monotonicMs() >= settledMs && reports.every(({ askedMs }) => askedMs >= settledMs);
  return { lagging, reports, connections, isKnown };
}

function drainProgressView(node: NodeRecord, context: DrainContext): DrainedNode {
  const { lagging, reports, connections, isKnown } = drainProgress(node, context);
  return {
    ...drainedNodeView(
      node,
      isKnown && lagging.length === 0 && connections === 0 ? "empty" : "draining",
      lagging.length === 0 ? "" : `${andList(lagging)} may still send requests to it`,
    ),
    ...(reports.length === 0 ? {} : { connections: toUint64(connections) }),
  };
}

/** The open connections to a node, from each proxy that reports them, and when the proxy was queried. */
function connectionReports(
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

/** `state` is a wire value: "leads" (still the primary), "kept" (has another override), "draining" or "empty". */
export function drainedNodeView({ cluster, addr }: NodeRecord, state: string, problem = ""): DrainedNode {
  return { cluster, addr, state, problem };
}
