import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { EventType } from "../../../common/events/catalogue.js";
import type { ProxySyncStatus } from "../../deliver/sync-status.js";
import { asRouted, openFenceOf } from "../../state/failover/primary.js";
import type { EventRecord, NodeRecord } from "../../state/model.js";
import { heldStateOf, isAssessed, clusterNodes, nodeCounts } from "../../state/state.js";
import { floorToSecond } from "../../../common/text/time-format.js";
import { consequenceOfLag, trafficText } from "./consequences.js";
import { isMajorityMissing } from "../../members/health/tier-health.js";
import type { MemberHealth } from "../../members/health/tier-health.js";
import { kubernetesConditions } from "../../state/tier/conditions.js";
import type { ControlContext, Problem } from "../context.js";
import type { UnavailableCoordinator, ClusterHealth, NodeLoss, HeadlineInput } from "./headline.js";
import { isInSwitchoverGap } from "./switchover-gap.js";

/** A node that is still unknown after this time counts as a problem, not as starting up. */
const STARTUP_GRACE_MS = 60_000;
const CHANGE_EVENT_TYPES: ReadonlySet<EventType> = new Set([
  "state",
  "nodes",
  "active",
  "overlay",
  "config",
  "panic",
]);

/** Collects the input of `headlineOf`. */
export function headlineInputOf(context: ControlContext, problems: readonly Problem[]): HeadlineInput {
  const { clock, log, replica, tier, balancers, knowledge } = context;
  const nowMs = clock.wallMs();
  const { config, events } = replica.state;
  const members = tier.members();
  const missing = unavailableCoordinatorsOf(members, nowMs);
  const rejecting = members
    .filter(({ state, problem }) => state === "missing" && problem !== undefined)
    .map(({ id }) => id);
  const misrouted = kubernetesConditions(replica.state).find(({ severity }) => severity === "error");
  const lastChange = events.findLast(({ type }) => CHANGE_EVENT_TYPES.has(type)) ?? events[0];
  return {
    nowMs,
    leaderless:
      log.leadership().leaderId === null
        ? { missing: [...ownFault(members), ...missing], rejecting, sinceMs: tier.knownAtMs() }
        : null,
    stalledLeader: log.leadership().isLeader ? ownFault(members)[0] : undefined,
    missing,
    isQuorumLost:
      missing.length > 0 && isMajorityMissing(members) && log.status().storeSilentMs !== undefined,
    clusters: Object.values(config.value.clusters).map((cluster) => {
      const nodes = clusterNodes(replica.state, cluster.name).map((node) => asRouted(replica.state, node));
      const health = clusterHealthOf(cluster, nodes, nowMs);
      const isFenced = cluster.failover === "auto" && openFenceOf(replica.state, cluster.name) !== undefined;
      const lacksPrimary =
        isFenced || (health.lacksPrimary && !isInSwitchoverGap(replica.state, cluster.name, nowMs));
      const unconfirmed = nodes.filter(
        (node) => node.overlay === null && knowledge.doubtOf(node) !== null,
      ).length;
      return { ...health, lacksPrimary, unconfirmed, loss: lossOf(nodes, context) };
    }),
    lateProxies: balancers.balancers().flatMap(({ name, proxies }) =>
      proxies.filter(isProxyLagging).map((status) => ({
        name: balancerAt(name, status.target),
        sinceMs: floorToSecond(nowMs - status.lagMs),
        consequence: consequenceOfLag(name, status, context),
      })),
    ),
    misroutedService: misrouted && `${misrouted.consequence}.`,
    subjects: [...new Set(problems.map(({ subject = "" }) => subject))],
    changedAtMs: lastChange?.atMs ?? null,
  };
}

/** A load balancer's name, with the proxy's host if it has one: `edge`, or `edge on web-1`. */
function balancerAt(balancer: string, target: string): string {
  return target === "local" ? balancer : `${balancer} on ${target.replace(/^local@/, "")}`;
}

/** Whether a proxy has missed an update. An unreachable proxy with the latest configuration is not lagging. */
export function isProxyLagging({ state, lagMs }: Pick<ProxySyncStatus, "state" | "lagMs">): boolean {
  return state !== "converged" && state !== "pending" && lagMs > 0;
}

export function clusterHealthOf(
  { name }: Pick<ClusterConfig, "name">,
  all: readonly NodeRecord[],
  nowMs: number,
): Omit<ClusterHealth, "loss"> {
  const nodes = all.filter(({ overlay }) => overlay === null);
  const hasPrimary = nodes.some((node) => node.role === "primary" && heldStateOf(node) !== "down");
  return {
    name,
    ...nodeCounts(all),
    assessed: nodes.filter((node) => isAssessed(node) || nowMs - node.sinceMs > STARTUP_GRACE_MS).length,
    lost: nodes.filter(isLost).length,
    lacksPrimary: nodes.some(({ role }) => role !== null) && !hasPrimary,
  };
}

function lossOf(all: readonly NodeRecord[], context: ControlContext): NodeLoss | null {
  const [first, ...others] = all.filter((node) => node.overlay === null && isLost(node));
  if (first === undefined) return null;
  const nodes = [first, ...others] as const;
  const stateOf = (node: NodeRecord): string =>
    node.rotation.rule === "damping" && heldStateOf(node) === "healthy" ? "flapping" : heldStateOf(node);
  const isFailure = ({ type, cluster, data }: EventRecord): boolean =>
    type === "state" && cluster === first.cluster && data["from"] === "healthy" && data["to"] !== "healthy";
  // Only the headline of an outage uses it.
  const lastFailure = all.every(isLost) ? context.replica.state.events.findLast(isFailure) : undefined;
  return {
    lastFailedMs: lastFailure?.atMs,
    nodes: nodes.map((node) => ({ name: node.addr, sinceMs: lostSinceMs(node) })),
    state: others.every((node) => stateOf(node) === stateOf(first)) ? stateOf(first) : "unhealthy",
    consequence: trafficText(nodes, context),
  };
}

/** When a node failed. A flap-damped node has recovered since, so use the time at which it left rotation. */
function lostSinceMs({ rotation, sinceMs }: NodeRecord): number {
  return rotation.rule === "damping" ? rotation.sinceMs : sinceMs;
}

/** The coordinators that do not take part in log replication, and since when. */
export function unavailableCoordinatorsOf(
  members: readonly MemberHealth[],
  nowMs: number,
): readonly UnavailableCoordinator[] {
  return members
    .filter(({ state }) => state === "missing")
    .map(({ id, silentMs, trouble }) => ({
      name: id,
      sinceMs: floorToSecond(nowMs - (silentMs ?? 0)),
      trouble: trouble?.kind,
    }));
}

/** This coordinator, if it cannot write its log. It never counts itself as missing. */
function ownFault(members: readonly MemberHealth[]): readonly UnavailableCoordinator[] {
  return members.flatMap(({ id, isSelf, trouble }) =>
    isSelf && trouble !== undefined ? [{ name: id, sinceMs: trouble.sinceMs, trouble: trouble.kind }] : [],
  );
}

/** Whether a node is unhealthy or flap-damped. An unknown node counts by its last known state. */
function isLost(node: NodeRecord): boolean {
  return heldStateOf(node) !== "healthy" || node.rotation.rule === "damping";
}
