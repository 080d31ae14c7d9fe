/** Keeps the EndpointSlice of the replica Service. The slice has the Service's name, and is deleted with it. */
import * as z from "zod";
import { isIP } from "node:net";
import { isDeepStrictEqual } from "node:util";
import { currentPrimary } from "../../coordinator/state/failover/primary.js";
import { clusterNodes } from "../../coordinator/state/state.js";
import { parseJsonAs } from "./api-client.js";
import { KubernetesError, hasHttpStatus } from "./api-error.js";
import type { ObjectTask, ServiceTarget, TaskContext, TaskImpact } from "./object-task.js";
import { ANNOTATIONS, SLICE_RESOURCE } from "./objects.js";
import type { ServiceObject, SliceObject } from "./objects.js";
import { readOwnService } from "./ownership.js";
import { podOfNode } from "./pods.js";
import { readableReplicas } from "./readable-replicas.js";
import type { ReadableReplica } from "./readable-replicas.js";

const storedReplicas = z.array(z.object({ addr: z.string(), ip: z.string(), runId: z.string() }));
/** How long a new installation leaves an existing slice alone while its agents connect and it finds the primary. */
const FIRST_PRIMARY_MAX_MS = 60_000;

export class ReplicaService implements ObjectTask {
  readonly object: string;
  readonly cluster: string;
  readonly #target: ServiceTarget;
  readonly #context: TaskContext;
  readonly #startedMs: number;
  /** Null until the previous leader's list has been read. */
  #replicas: readonly ReadableReplica[] | null = null;

  constructor(target: ServiceTarget, context: TaskContext) {
    this.object = `Service ${target.service}`;
    this.cluster = target.cluster;
    this.#target = target;
    this.#context = context;
    this.#startedMs = context.clock.monotonicMs();
  }

  async desired(): Promise<string> {
    return this.#replicas === null
      ? (this.#primaryAddr() ?? "")
      : JSON.stringify(await this.#updateReplicas());
  }

  async reconcile(signal: AbortSignal): Promise<void> {
    const { api, replica, addressesOf, confirmLeadership, term, clock, logger } = this.#context;
    const { statefulSet, service: name } = this.#target;
    const service = await readOwnService(this.#context, this.#target, signal);
    const slice = await this.#readOrCreateSlice(service, signal);
    if (this.#primaryAddr() === undefined && clock.monotonicMs() - this.#startedMs < FIRST_PRIMARY_MAX_MS)
      return;
    this.#replicas ??=
      parseJsonAs(storedReplicas, slice.metadata.annotations[ANNOTATIONS.replicas] ?? "") ?? [];
    const set = { name: statefulSet, namespace: service.metadata.namespace };
    const nodes = clusterNodes(replica.state, this.cluster);
    const replicas = (await this.#updateReplicas()).flatMap((each) => {
      const node = nodes.find(({ addr }) => addr === each.addr);
      const pod = node === undefined ? null : podOfNode(set, node);
      if (node === undefined || pod === null) return [];
      return [{ ...each, pod, ip: endpointIp(each.ip, addressesOf(node.declaredBy), slice) }];
    });
    const patch = slicePatch(service, slice, statefulSet, term, replicas);
    if (patch !== null) {
      await confirmLeadership();
      await api.patch(SLICE_RESOURCE, name, patch, signal);
      logger.info("kubernetes.replicas_published", {
        cluster: this.cluster,
        service: this.#target.service,
        nodes: replicas.map(({ addr }) => addr),
      });
    }
    assertRoutable(service, slice, replicas);
  }

  impact(): TaskImpact {
    return {
      severity: "warning",
      consequence: `Reads through ${this.object} may fail, or reach a server that is not a replica in sync`,
    };
  }

  async #updateReplicas(): Promise<readonly ReadableReplica[]> {
    const view = await this.#context.viewOf(this.cluster);
    return (this.#replicas = readableReplicas(view, this.#primaryAddr(), this.#replicas ?? []));
  }

  #primaryAddr(): string | undefined {
    return currentPrimary(this.#context.replica.state, this.cluster)?.node.addr;
  }

  async #readOrCreateSlice(service: ServiceObject, signal: AbortSignal): Promise<SliceObject> {
    const { api } = this.#context;
    const { statefulSet, service: name } = this.#target;
    const slice = await api.get(SLICE_RESOURCE, name, signal).catch((thrown: unknown) => {
      if (!hasHttpStatus(thrown, 404)) throw thrown;
      return api.apply(SLICE_RESOURCE, name, emptySlice(service, statefulSet), signal);
    });
    const { [SERVICE_NAME_LABEL]: owner = name, [MANAGED_BY_LABEL]: manager } = slice.metadata.labels;
    if (owner === name || manager === "clusterduck") return slice;
    throw new KubernetesError(
      `EndpointSlice ${name} belongs to Service ${owner}, so the leader does not change it`,
      "Recreate that EndpointSlice under another name, or use another name for the replica Service",
    );
  }
}

function assertRoutable(
  { metadata: { name, namespace }, spec }: ServiceObject,
  slice: SliceObject,
  replicas: readonly ReadableReplica[],
): void {
  if (Object.keys(spec.selector).length > 0)
    throw new KubernetesError(
      "The Service has a selector, so Kubernetes adds pods to it whatever their role",
      "Delete the Service, and create it without a selector. Reads through it fail in between",
    );
  // The address type of a slice cannot change, and a slice may outlive the Service that it was created for.
  if (spec.ipFamilies.length > 0 && !spec.ipFamilies.includes(slice.addressType))
    throw new KubernetesError(
      `EndpointSlice ${name} is for ${slice.addressType}, which the Service does not use`,
      `Delete the EndpointSlice, so that the leader creates it again: kubectl delete -n ${namespace} endpointslice ${name}`,
    );
  const other = replicas.find((each) => !hasAddressType(each.ip, slice));
  if (other !== undefined)
    throw new KubernetesError(
      `The Service uses ${slice.addressType}, but ${other.addr} responds at ${other.ip}`,
      `Delete the Service, and create it with ipFamilies: [IPv${isIP(other.ip)}]. The StatefulSet's headless Service must have only that family too`,
    );
}

// Builds the EndpointSlice of a replica Service. Pure.

const SERVICE_NAME_LABEL = "kubernetes.io/service-name";
const MANAGED_BY_LABEL = "endpointslice.kubernetes.io/managed-by";

/** A creation has no `resourceVersion`. It therefore leaves out the endpoints, so that a late one changes nothing. */
function emptySlice({ metadata: { name, uid }, spec }: ServiceObject, statefulSet: string) {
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

/** A dual-stack pod may have been identified at its address of the other family. With more addresses, `ip` stays. */
function endpointIp(ip: string, podIps: readonly string[], slice: SliceObject): string {
  const [only = ip, ...more] = podIps.filter((each) => hasAddressType(each, slice));
  return podIps.includes(ip) && more.length === 0 ? only : ip;
}

function hasAddressType(ip: string, { addressType }: SliceObject): boolean {
  return `IPv${isIP(ip)}` === addressType;
}

/** Null if the slice is up to date. */
function slicePatch(
  service: ServiceObject,
  slice: SliceObject,
  statefulSet: string,
  term: number,
  replicas: readonly (ReadableReplica & { readonly pod: string })[],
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
      .filter((each) => hasAddressType(each.ip, slice))
      .map(({ ip, pod }) => ({
        addresses: [ip],
        conditions: { ready: true },
        // The AWS Load Balancer Controller skips an endpoint that names no pod.
        targetRef: { kind: "Pod", namespace: service.metadata.namespace, name: pod },
      })),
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
