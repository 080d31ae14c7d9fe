/**
 * Whether anything sends reads to a replica. The routes of load balancers are known. Sentinel and discovery only hand
 * out addresses, so their clients may or may not use it. Clients with a fixed address are invisible.
 */
import { CLUSTER_TYPES } from "../../../common/config/cluster-types.js";
import type { ReplicaReads } from "../../../common/display/role-text.js";
import { frontendRolesOf } from "../../render/balancer-view.js";
import type { NodeRecord } from "../../state/model.js";
import { clusterConfig } from "../../state/state.js";
import type { ControlContext } from "../context.js";
import { getsTraffic, routedRole } from "./effective-rotation.js";

type ReadsContext = Pick<ControlContext, "replica" | "fleet" | "clock" | "sentinelAddress" | "modules">;

/** Null unless the node is a replica that may serve reads. */
export function replicaReadsOf(node: NodeRecord, context: ReadsContext): ReplicaReads | null {
  if (node.role !== "replica") return null;
  const { state } = context.replica;
  const isInRotation = getsTraffic(node, state, context.clock.wallMs());
  if (!isInRotation && routedRole(state, node) !== "replica") return null;
  const balancers = Object.values(state.config.value.balancers).filter(({ clusters }) =>
    clusters.includes(node.cluster),
  );
  const roles = balancers.flatMap((balancer) => frontendRolesOf(balancer, node.cluster));
  if (roles.includes("replica") || (isInRotation && roles.includes(null))) return "routed";
  if (context.modules.running.some(({ routesReads }) => routesReads?.(node.cluster))) return "routed";
  const { hasSentinel, discovered } = clientsOf(context);
  const speaksResp = CLUSTER_TYPES[clusterConfig(state, node.cluster)?.type ?? "tcp"].speaksResp;
  // A template sees the role of every node.
  const isOffered =
    (hasSentinel && speaksResp) ||
    discovered.has(node.cluster) ||
    balancers.some(({ type }) => type === "template");
  return isOffered ? "offered" : "none";
}

type Clients = {
  readonly atMs: number;
  readonly hasSentinel: boolean;
  readonly discovered: ReadonlySet<string>;
};

/** A list of thousands of replicas must not read thousands of agents for each. */
const CACHE_MS = 500;
const cache = new WeakMap<ReadsContext["fleet"], Clients>();

function clientsOf({ replica, fleet, clock, sentinelAddress }: ReadsContext): Clients {
  const atMs = clock.monotonicMs();
  const cached = cache.get(fleet);
  if (cached !== undefined && atMs - cached.atMs < CACHE_MS) return cached;
  const agents = fleet.sessions();
  const members = [...replica.state.members.values()].filter(({ removedAtMs }) => removedAtMs === null);
  const clients = {
    atMs,
    hasSentinel:
      sentinelAddress() !== "" ||
      members.some((member) => member.sentinelAddress !== undefined) ||
      agents.some(({ servesSentinel }) => servesSentinel === true),
    discovered: new Set(agents.flatMap(({ discoveryUsage }) => discoveryUsage?.clusters ?? [])),
  };
  cache.set(fleet, clients);
  return clients;
}
