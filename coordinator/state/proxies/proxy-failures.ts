/** Nodes that pass their health checks, but fail for some proxies. They count for their cluster's incident. */
import type { AffectedCluster } from "../../../common/model/incident.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { StateView } from "../model.js";
import { heldStateOf } from "../state.js";

export function proxyFailuresKey(cluster: string): string {
  return `proxy failures ${cluster}`;
}

/** The field of `AffectedCluster`. A node that has gone down or was set aside stops counting immediately. */
export function proxyFailuresField(
  state: Pick<StateView, "conditions" | "nodes">,
  cluster: string,
): Pick<AffectedCluster, "proxyFailures"> {
  const condition = state.conditions.get(proxyFailuresKey(cluster));
  if (condition?.kind !== "proxyFailures") return {};
  const proxyFailures = condition.failures.filter(({ addr }) => isExpectedToServe(state, { cluster, addr }));
  return proxyFailures.length === 0 ? {} : { proxyFailures };
}

/** Whether the coordinators know no reason for a node to fail. */
export function isExpectedToServe({ nodes }: Pick<StateView, "nodes">, ref: NodeRef): boolean {
  const node = nodes.get(nodeKey(ref));
  return node !== undefined && node.overlay === null && !["down", "degraded"].includes(heldStateOf(node));
}
