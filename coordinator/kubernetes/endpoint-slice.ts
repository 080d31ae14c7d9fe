/** Builds the EndpointSlice of a replica Service. Pure. */
import { isIP } from "node:net";
import { isDeepStrictEqual } from "node:util";
import { ANNOTATIONS } from "./objects.js";
import type { ServiceObject, SliceObject } from "./objects.js";
import type { ReadableReplica } from "./readable-replicas.js";

export const SERVICE_NAME_LABEL = "kubernetes.io/service-name";
export const MANAGED_BY_LABEL = "endpointslice.kubernetes.io/managed-by";

/** A creation has no `resourceVersion`. It therefore leaves out the endpoints, so that a late one changes nothing. */
export function emptySlice({ metadata: { name, uid }, spec }: ServiceObject, statefulSet: string) {
  return {
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: {
      name,
      labels: { [SERVICE_NAME_LABEL]: name, [MANAGED_BY_LABEL]: "clusterduck" },
      annotations: { [ANNOTATIONS.owner]: statefulSet },
      ownerReferences: [{ apiVersion: "v1", kind: "Service", name, uid }],
    },
    addressType: spec.ipFamilies[0] ?? "IPv4",
  };
}

export function hasAddressType({ ip }: ReadableReplica, { addressType }: SliceObject): boolean {
  return `IPv${isIP(ip)}` === addressType;
}

/** Null if the slice is up to date. */
export function slicePatch(
  service: ServiceObject,
  slice: SliceObject,
  {
    statefulSet,
    term,
    replicas,
  }: { readonly statefulSet: string; readonly term: number; readonly replicas: readonly ReadableReplica[] },
): object | null {
  const { labels, annotations, ownerReferences } = emptySlice(service, statefulSet).metadata;
  const wanted: SliceObject = {
    addressType: slice.addressType,
    metadata: {
      ...slice.metadata,
      ownerReferences,
      labels: { ...slice.metadata.labels, ...labels },
      annotations: {
        ...slice.metadata.annotations,
        ...annotations,
        [ANNOTATIONS.term]: String(term),
        [ANNOTATIONS.replicas]: JSON.stringify(replicas),
      },
    },
    endpoints: replicas
      .filter((each) => hasAddressType(each, slice))
      .map(({ ip }) => ({ addresses: [ip], conditions: { ready: true } })),
    ports: replicas[0] === undefined ? [] : portsOf(service, Number(replicas[0].addr.split(":").at(-1))),
  };
  return isDeepStrictEqual(wanted, slice) ? null : wanted;
}

/** kube-proxy matches ports by name. Resolving other named target ports would need the right to read pods. */
function portsOf({ spec: { ports } }: ServiceObject, redisPort: number): unknown[] {
  const redis =
    ports.find(
      ({ name, targetPort }) => name === "redis" || targetPort === "redis" || targetPort === redisPort,
    ) ?? ports[0];
  return ports.flatMap((each) => {
    const port = each === redis ? redisPort : each.targetPort;
    return typeof port === "number" ? [{ name: each.name, protocol: each.protocol, port }] : [];
  });
}
