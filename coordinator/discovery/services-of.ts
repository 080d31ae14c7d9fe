import { CLUSTER_TYPES } from "../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../common/config/model.js";
import type { ServiceNode, ServiceNodes } from "../../common/model/services.js";
import { UNJUDGED_GRACE_MS } from "../deliver/first-round.js";
import { homeOf } from "../observe/assignment.js";
import { byRole } from "../render/by-role.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { isJudged } from "../state/state.js";

/** Where proxies pass over a node with this weight, so do programs. */
const NO_TRAFFIC = 0;
const WEIGHT_DEFAULT = 1;

/**
 * The nodes of a cluster that programs are sent to: those that its proxies use. While nobody has judged any, that is all of
 * them or, for a while, none. Pure.
 * @param nowMs As the leader's stamps; what it decides has 20 seconds, so that clocks may differ by some.
 */
export function serviceNodesOf(
  cluster: ClusterConfig,
  records: readonly NodeRecord[],
  around: {
    readonly state: Pick<StateView, "config" | "nodes" | "failovers" | "agents" | "members">;
    /** Of this coordinator. */
    readonly networkIdentity: string;
    readonly nowMs: number;
  },
): { readonly nodes: ServiceNodes; readonly isWaiting: boolean } {
  const isUnjudged = !records.some((record) => record.overlay === null && isJudged(record));
  const newestMs = Math.max(...records.map(({ sinceMs }) => sinceMs));
  const isWaiting = isUnjudged && cluster.checks.length > 0 && around.nowMs - newestMs < UNJUDGED_GRACE_MS;
  const placed = records.map((record) => {
    const isTaken = !isJudged(record) && (cluster.checks.length === 0 || (isUnjudged && !isWaiting));
    return {
      addr: record.addr,
      attributes: record.attributes,
      place: isTaken ? "in" : record.rotation.place,
    };
  });
  const { hasRoles } = CLUSTER_TYPES[cluster.type];
  const having = (role: "primary" | "replica"): ReadonlySet<string> => {
    const nodes = hasRoles ? byRole(role, placed, around.state, cluster.name) : [];
    return new Set(nodes.filter(({ place }) => place === "in").map(({ addr }) => addr));
  };
  const [primaries, replicas] = [having("primary"), having("replica")];
  const nodes = new Map<string, ServiceNode>();
  for (const [at, record] of records.entries()) {
    const { addr, attributes, ip = "" } = record;
    const weight = typeof attributes["weight"] === "number" ? attributes["weight"] : WEIGHT_DEFAULT;
    const isActive = placed[at]?.place === "in";
    const [isPrimary, isReplica] = [primaries.has(addr), replicas.has(addr)];
    const home = homeOf(record, around);
    if (weight === NO_TRAFFIC || home === null || !(isActive || isPrimary || isReplica)) continue;
    const isBackup = attributes["backup"] === true;
    nodes.set(addr, { addr, ip, weight, isBackup, isActive, isPrimary, isReplica, networkIdentity: home });
  }
  return { nodes, isWaiting: isWaiting && records.length > 0 };
}
