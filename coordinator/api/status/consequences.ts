import { nodeKey } from "../../../common/model/node.js";
import { andList } from "../../../common/text/name-list.js";
import type { ProxySyncStatus } from "../../deliver/sync-status.js";
import type { NodeRecord, RunRecord } from "../../state/model.js";
import { isActive } from "../../state/state.js";
import type { ControlContext } from "../context.js";
import { effectiveRotationOf, getsTraffic, routedRole } from "./effective-rotation.js";
import { rotationReasonText } from "./rotation-text.js";

/** A rotation change is sent to the proxies within this time. */
const DELIVERY_DELAY_MS = 1_000;

type SomeNodes = readonly [NodeRecord, ...NodeRecord[]];
type ProxyContext = Pick<ControlContext, "replica" | "balancers" | "clock">;

/** Describes the effects of unhealthy nodes: whether they still get traffic, and which triggers ran. */
export function consequenceOfState(nodes: SomeNodes, context: ControlContext): string {
  const [first] = nodes;
  const traffic = trafficText(nodes, context);
  if (nodes.some(isActive)) return traffic;
  const runs = [...context.replica.state.runs.values()].filter(
    ({ cluster, eventIndex }) => cluster === first.cluster && eventIndex === first.cutIndex,
  );
  return [traffic, ...new Set(runs.map(runText))].join(". ");
}

/** Describes whether unhealthy nodes still get traffic. */
export function trafficText(nodes: SomeNodes, context: ControlContext): string {
  const [first] = nodes;
  const primary = nodes.find((node) => routedRole(context.replica.state, node) === "primary");
  if (primary !== undefined)
    return `Clients that ask for the primary are still routed to ${nodes.length === 1 ? "it" : primary.addr}`;
  const [{ state }, nowMs] = [context.replica, context.clock.wallMs()];
  const active = nodes.filter((node) => getsTraffic(node, state, nowMs));
  if (active.length === 0) return outOfRotationText(nodes, context);
  const reason =
    effectiveRotationOf(active[0] ?? first, state, nowMs)?.reason ??
    rotationReasonText(active[0] ?? first, context);
  const which =
    active.length === nodes.length
      ? "Still"
      : `${active.length} of them ${active.length === 1 ? "is" : "are"} still`;
  return `${which} in rotation${reason === "" ? "" : `: ${reason}`}`;
}

function outOfRotationText(nodes: SomeNodes, context: ControlContext): string {
  const them = nodes.length === 1 ? "it" : "them";
  const proxies = proxiesOf(nodes[0].cluster, context);
  if (proxies.length === 0) return nodes.length === 1 ? "It is out of rotation" : "They are out of rotation";
  const lagging = laggingProxyNames(nodes, context);
  if (lagging.length > 0) {
    const names = proxies.length === 1 ? "the load balancer" : andList(lagging);
    return `Out of rotation, but ${names} may still send requests to ${them}`;
  }
  return proxies.length === 1
    ? `The load balancer has taken ${them} out of rotation`
    : `${proxies.length === 2 ? "Both" : `All ${proxies.length}`} proxies have taken ${them} out of rotation`;
}

type NamedProxy = { readonly name: string; readonly status: ProxySyncStatus };

/** The sync status of the load balancers that serve a cluster. */
export function balancerStatusesOf(cluster: string, { replica, balancers }: ProxyContext) {
  const configs = replica.state.config.value.balancers;
  return balancers.balancers().filter(({ name }) => configs[name]?.clusters.includes(cluster) === true);
}

function proxiesOf(cluster: string, context: ProxyContext): readonly NamedProxy[] {
  return balancerStatusesOf(cluster, context).flatMap(({ name, proxies }) =>
    proxies.map((status) => ({ name: proxyName(name, status.target), status })),
  );
}

/** Display names of the proxies that may still send requests to these nodes although they are out of rotation. */
export function laggingProxyNames(nodes: SomeNodes, context: ProxyContext): readonly string[] {
  const nowMs = context.clock.wallMs();
  const lagging = proxiesOf(nodes[0].cluster, context).filter(({ status }) =>
    nodes.some((node) => maySendTo(node, status, nowMs)),
  );
  return [...new Set(lagging.map(({ name }) => name))];
}

/** Whether a proxy has not confirmed a node's removal from rotation, or has lagged since about that time. */
function maySendTo(
  node: NodeRecord,
  { state, lagMs, appliedGeneration, wantedGeneration }: ProxySyncStatus,
  nowMs: number,
): boolean {
  if (isActive(node) || state === "converged") return false;
  // The proxy has not reported since its latest update was sent, or nothing is rendered for it yet.
  if (lagMs === 0)
    return state === "pending" && (appliedGeneration !== wantedGeneration || wantedGeneration === "");
  return node.rotation.sinceMs >= nowMs - lagMs - DELIVERY_DELAY_MS;
}

/** A proxy on a coordinator's host has no name of its own, so it is named after its load balancer. */
export function proxyName(balancer: string, target: string): string {
  const [, member] = /^local(?:@(.*))?$/.exec(target) ?? [null, null];
  if (member === null) return target;
  return member === undefined ? `the proxy of ${balancer}` : `the proxy of ${balancer} on ${member}`;
}

function runText({ trigger, outcome }: RunRecord): string {
  const state = outcome === "pending" ? "is pending" : outcome === "started" ? "is running" : outcome;
  return `Trigger "${trigger}" ${state}`;
}

/** Names the nodes out of rotation that a lagging proxy may still send requests to. */
export function consequenceOfLag(
  balancer: string,
  status: ProxySyncStatus,
  { replica, clock }: Pick<ControlContext, "replica" | "clock">,
): string {
  const { nodes, config } = replica.state;
  const clusters = config.value.balancers[balancer]?.clusters ?? [];
  const nowMs = clock.wallMs();
  const removed = [...nodes.values()].filter(
    (node) => clusters.includes(node.cluster) && maySendTo(node, status, nowMs),
  );
  if (removed.length === 0) return "";
  const names = removed.map((node) => (clusters.length === 1 ? node.addr : nodeKey(node)));
  return `It may still send requests to ${andList(names)}`;
}
