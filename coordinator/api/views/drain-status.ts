/** Which proxies and clients may still use a draining node. Only the leader receives the proxies' reports. */
import { shutdownTimeoutMsIn } from "../../../agent/appliers/shutdown-timeout.js";
import { parseAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import { formatDuration } from "../../../common/text/duration.js";
import type { DrainStatus } from "../../../common/model/restart.js";
import type { AgentSession } from "../../fleet/fleet.js";
import { serverName } from "../../render/haproxy/server-line.js";
import type { NodeRecord } from "../../state/model.js";
import { clusterConfig, clusterNodes } from "../../state/state.js";
import type { ControlContext } from "../context.js";
import { laggingProxyNames, balancerStatusesOf } from "../status/consequences.js";

/** Reports reflect a drain only from this long after it began. It also covers Traefik's default delay of 2 s. */
const SETTLED_MS = 3_000;

type DrainContext = Pick<ControlContext, "replica" | "balancers" | "fleet" | "clock">;

type DrainProgress = DrainStatus & {
  /** At least one proxy reports connections. */
  readonly hasCounts: boolean;
  /** The drain has settled, and all counts were taken since. */
  readonly isCurrent: boolean;
  /** The node is known to get requests that no proxy counts. */
  readonly hasUncounted: boolean;
};

export function drainStatusOf(node: NodeRecord, context: DrainContext): DrainProgress {
  const { replica, clock } = context;
  const balancers = balancerStatusesOf(node.cluster, context);
  const agents = agentsWithClients(node.cluster, context);
  const proxies = balancers.flatMap((each) => each.proxies);
  const counts = proxies.flatMap(({ health }) => health?.leaving ?? []);
  // The proxies of a load balancer that cannot be rendered keep their configuration, and so count as in sync.
  // One that is not rendered yet may not even list its proxies.
  const stuck = balancers
    .filter(({ refusals, wantedGeneration }) => refusals.length > 0 || wantedGeneration === "")
    .map(({ name }) => name);
  const settledMs = clock.monotonicMs() - (clock.wallMs() - node.rotation.sinceMs) + SETTLED_MS;
  const isSettled = clock.monotonicMs() >= settledMs;
  const isCurrent = isSettled && counts.every(({ askedMs }) => askedMs >= settledMs);
  const isRoutedByTrigger =
    clusterConfig(replica.state, node.cluster)?.triggers.some(({ on }) => on.includes("active")) === true;
  const hasUncounted = counts.length < proxies.length || agents.length > 0 || isRoutedByTrigger;
  const hasCounts = counts.length > 0;
  const name = serverName(parseAddress(node.addr));
  return {
    unconfirmed: [...laggingProxyNames([node], context), ...stuck],
    isCached: agents.some(
      ({ isConnected, discoveryUsage }) =>
        !isSettled || (isConnected && discoveryUsage?.cachedNodes.includes(nodeKey(node)) === true),
    ),
    isSettled,
    connections: counts.reduce((sum, { connections }) => sum + (connections[name] ?? 0), 0),
    countedAtMs:
      isCurrent && hasCounts && !hasUncounted ? Math.min(...counts.map(({ askedMs }) => askedMs)) : -Infinity,
    hasCounts,
    isCurrent,
    hasUncounted,
  };
}

/** Why a drain of the cluster's nodes may cut off requests that are shorter than its timeout. */
export function drainWarnings(cluster: string, drainTimeoutMs: number, context: DrainContext): string[] {
  const { state } = context.replica;
  const mayMove = clusterNodes(state, cluster).some(({ source }) => source === "agent");
  const ofBalancers = balancerStatusesOf(cluster, context).flatMap(({ name, config, proxies }) => {
    const type = state.config.value.balancers[name]?.type;
    // HAProxy drains through its runtime API if it has one, but may reload for a node that returns at another address.
    const reloading = proxies.filter(({ health }) => mayMove || health?.leaving === undefined);
    const limitMs = Math.min(
      ...reloading.map(
        ({ health }) => health?.shutdownTimeoutMs ?? (shutdownTimeoutMsIn(config) || Infinity),
      ),
    );
    if (limitMs >= drainTimeoutMs) return [];
    // A template can write the configuration of either proxy.
    const isHaproxy = type === "haproxy" || config.includes("hard-stop-after");
    const directive = isHaproxy ? "hard-stop-after" : "worker_shutdown_timeout";
    const alternative =
      /^stream \{/m.test(config) && /^http \{/m.test(config)
        ? " (which also keeps TCP clients on a failed node that long), or give Redis and TCP clusters a separate nginx"
        : "";
    return `Load balancer "${name}" closes open connections ${formatDuration(limitMs)} after a reload, so longer requests can fail. Raise its ${directive} to the drain timeout of ${formatDuration(drainTimeoutMs)}${alternative}`;
  });
  const ofAgents = agentsWithClients(cluster, context)
    .filter(({ isConnected }) => !isConnected)
    .map(
      ({ id }) =>
        `Agent "${id}" is disconnected, so its discovery clients may keep sending requests to drained nodes`,
    );
  return [...ofBalancers, ...ofAgents];
}

/** An agent that does not report its clients is assumed to have some if its Consul API is on. */
function agentsWithClients(cluster: string, { fleet }: DrainContext): readonly AgentSession[] {
  return fleet
    .sessions()
    .filter(({ discoveryUsage, servesConsul }) => discoveryUsage?.clusters.includes(cluster) ?? servesConsul);
}
