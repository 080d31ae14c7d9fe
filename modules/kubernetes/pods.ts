/** Maps nodes and coordinators to the pods of a StatefulSet. Pure. */
import { isIP } from "node:net";
import { parseAddress } from "../../common/model/address.js";
import type { NodeRecord } from "../../coordinator/state/model.js";

export type PodSet = { readonly name: string; readonly namespace: string };
export type Scale = { readonly metadata: PodSet; readonly spec: { readonly replicas: number } };

/** Null if `pod` is not a pod of that StatefulSet. */
export function podOrdinal(statefulSet: string, pod: string | null): number | null {
  const suffix = pod?.startsWith(`${statefulSet}-`) === true ? pod.slice(statefulSet.length + 1) : "";
  return /^(0|[1-9]\d*)$/.test(suffix) ? Number(suffix) : null;
}

/** The pod in an address such as `POD.SERVICE.NAMESPACE.svc:PORT`. For an IP address, `id` has to name the pod. */
export function podAt(set: PodSet, addr: string, id: string | null): string | null {
  const address = addr === "" ? null : parseAddress(addr);
  if (address?.kind !== "tcp") return null;
  const [pod = "", , namespace, svc] = (isIP(address.host) === 0 ? address.host : (id ?? "")).split(".");
  if (svc === "svc" && namespace !== set.namespace) return null;
  return podOrdinal(set.name, pod) === null ? null : pod;
}

export function podOfNode(set: PodSet, { addr, declaredBy }: NodeRecord): string | null {
  return podAt(set, addr, declaredBy);
}

/**
 * The items whose pods a StatefulSet of this size does not have. Scaling to 0 only pauses an installation. Without a
 * pod 0, the StatefulSet may number its pods from `ordinals.start`, which its scale does not show.
 */
export function beyondScale<Item>(
  items: readonly Item[],
  ordinalOf: (item: Item) => number | null,
  replicas: number,
): readonly Item[] {
  if (replicas === 0 || !items.some((item) => ordinalOf(item) === 0)) return [];
  return items.filter((item) => (ordinalOf(item) ?? 0) >= replicas);
}
