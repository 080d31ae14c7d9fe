import { nodeKey } from "../../../common/model/node.js";
import { andList } from "../../../common/text/name-list.js";
import type { ProxySyncStatus } from "../../deliver/sync-status.js";
import type { NodeRecord, RunRecord } from "../../state/model.js";
import { isActive } from "../../state/state.js";
import type { ControlContext } from "../context.js";
import { rotationWords } from "./rotation-text.js";
import { routedRole } from "./routed-role.js";

/** A change of the rotation is ordered from proxies within this time. Milliseconds. */
const ORDER_MS = 1_000;

/** What has been done about nodes that are not well, for people: who sends traffic to them, and what triggers did. */
export function consequenceOfState(
  nodes: readonly [NodeRecord, ...NodeRecord[]],
  context: ControlContext,
): string {
  const [first] = nodes;
  const traffic = trafficWords(nodes, context);
  if (nodes.some(isActive)) return traffic;
  const runs = [...context.replica.state.runs.values()].filter(
    ({ cluster, eventIndex }) => cluster === first.cluster && eventIndex === first.cutIndex,
  );
  return [traffic, ...new Set(runs.map(runWords))].join(". ");
}

/** Who sends traffic to nodes that are not well. */
export function trafficWords(nodes: readonly [NodeRecord, ...NodeRecord[]], context: ControlContext): string {
  const [first] = nodes;
  const primary = nodes.find((node) => routedRole(context.replica.state, node) === "primary");
  if (primary !== undefined)
    return `Clients that ask for the primary are still routed to ${nodes.length === 1 ? "it" : primary.addr}`;
  const active = nodes.filter(isActive);
  if (active.length === 0) return leftOutWords(nodes, context);
  const reason = rotationWords(active[0] ?? first, context);
  const which =
    active.length === nodes.length
      ? "Still"
      : `${active.length} of them ${active.length === 1 ? "is" : "are"} still`;
  return `${which} in rotation${reason === "" ? "" : `: ${reason}`}`;
}

function leftOutWords(nodes: readonly [NodeRecord, ...NodeRecord[]], context: ControlContext): string {
  const them = nodes.length === 1 ? "it" : "them";
  const proxies = proxiesOf(nodes[0].cluster, context);
  if (proxies.length === 0) return nodes.length === 1 ? "It is out of rotation" : "They are out of rotation";
  const late = lateProxies(nodes, context);
  if (late.length > 0) {
    const who = proxies.length === 1 ? "the load balancer" : andList(late);
    return `Out of rotation, but ${who} may still send requests to ${them}`;
  }
  return proxies.length === 1
    ? `The load balancer has taken ${them} out of rotation`
    : `${proxies.length === 2 ? "Both" : `All ${proxies.length}`} proxies have taken ${them} out of rotation`;
}

type Proxy = { readonly name: string; readonly line: ProxySyncStatus };

function proxiesOf(
  cluster: string,
  { replica, balancers }: Pick<ControlContext, "replica" | "balancers">,
): readonly Proxy[] {
  const configs = replica.state.config.value.balancers;
  return balancers
    .balancers()
    .filter(({ name }) => configs[name]?.clusters.includes(cluster) === true)
    .flatMap(({ name, proxies }) => proxies.map((line) => ({ name: proxyName(name, line.target), line })));
}

/** Proxies that may still send requests to nodes of a cluster that have left the rotation, as they are called within a sentence. */
export function lateProxies(
  nodes: readonly [NodeRecord, ...NodeRecord[]],
  context: Pick<ControlContext, "replica" | "balancers" | "clock">,
): readonly string[] {
  const nowMs = context.clock.wallMs();
  const late = proxiesOf(nodes[0].cluster, context).filter(({ line }) =>
    nodes.some((node) => maySendTo(node, line, nowMs)),
  );
  return [...new Set(late.map(({ name }) => name))];
}

/** Whether a proxy has not said that it took a node's leave, or stands still since about then. */
function maySendTo(
  node: NodeRecord,
  { state, lagMs, appliedGeneration, wantedGeneration }: ProxySyncStatus,
  nowMs: number,
): boolean {
  if (isActive(node) || state === "converged") return false;
  // It has an order that is newer than its last word.
  if (lagMs === 0) return state === "pending" && appliedGeneration !== wantedGeneration;
  return node.rotation.sinceMs >= nowMs - lagMs - ORDER_MS;
}

/** The proxies beside coordinators have no names of their own. */
export function proxyName(balancer: string, target: string): string {
  const [, member] = /^local(?:@(.*))?$/.exec(target) ?? [null, null];
  if (member === null) return target;
  return member === undefined ? `the proxy of ${balancer}` : `the proxy of ${balancer} on ${member}`;
}

function runWords({ trigger, outcome }: RunRecord): string {
  const word = { pending: "is pending", started: "is running", succeeded: "succeeded", failed: "failed" }[
    outcome
  ];
  return `Trigger "${trigger}" ${word}`;
}

/** Where a proxy that has not taken its order may still send people, though nobody should go there. */
export function consequenceOfLag(
  balancer: string,
  line: ProxySyncStatus,
  { replica, clock }: Pick<ControlContext, "replica" | "clock">,
): string {
  const { nodes, config } = replica.state;
  const clusters = config.value.balancers[balancer]?.clusters ?? [];
  const nowMs = clock.wallMs();
  const left = [...nodes.values()].filter(
    (node) => clusters.includes(node.cluster) && maySendTo(node, line, nowMs),
  );
  if (left.length === 0) return "";
  const names = left.map((node) => (clusters.length === 1 ? node.addr : nodeKey(node)));
  return `It may still send requests to ${andList(names)}`;
}
