import { clusterConfig } from "../../coordinator/state/state.js";
import { KubernetesError } from "./api-error.js";
import type { ServiceTarget, TaskContext } from "./object-task.js";
import { ANNOTATIONS, POD_NAME_LABEL, SCALE_RESOURCE, SERVICE_RESOURCE } from "./objects.js";
import type { ServiceObject } from "./objects.js";
import { podOrdinal } from "./pods.js";

const RELEASE_LABEL = "app.kubernetes.io/instance";

/**
 * @param onRead Gets the Service whatever it belongs to.
 * @throws KubernetesError if the Service belongs to another release or application.
 */
export async function readOwnService(
  { api, replica }: Pick<TaskContext, "api" | "replica">,
  { cluster, statefulSet, service: name }: ServiceTarget,
  signal: AbortSignal,
  onRead?: (service: ServiceObject) => void,
): Promise<ServiceObject> {
  if (clusterConfig(replica.state, cluster) === undefined)
    throw new KubernetesError(
      `Cluster "${cluster}" does not exist`,
      "Add the cluster, or correct its name in coordinator.kubernetes.clusters",
    );
  const service = await api.get(SERVICE_RESOURCE, name, signal);
  onRead?.(service);
  const owner = await otherOwner(service, statefulSet, async () =>
    (await api.get(SCALE_RESOURCE, statefulSet, signal)).status.selector.split(","),
  );
  if (owner === null) return service;
  throw new KubernetesError(
    `The Service belongs to ${owner}, so the leader does not change it`,
    `Correct its name or stateful_set in coordinator.kubernetes. Or assign it to this cluster, so that its current owner loses its traffic: kubectl annotate --overwrite -n ${service.metadata.namespace} service ${name} ${ANNOTATIONS.owner}=${statefulSet}`,
  );
}

/** The annotation decides. Without it, the Service's release and selector must fit the StatefulSet's pods. */
async function otherOwner(
  { metadata, spec }: ServiceObject,
  statefulSet: string,
  readPodLabels: () => Promise<readonly string[]>,
): Promise<string | null> {
  const owner = metadata.annotations[ANNOTATIONS.owner];
  if (owner !== undefined)
    return owner === statefulSet ? null : `StatefulSet ${JSON.stringify(owner.slice(0, 63))}`;
  const { [POD_NAME_LABEL]: pod, ...selector } = spec.selector;
  if (pod !== undefined) return podOrdinal(statefulSet, pod) === null ? `pod ${pod}` : null;
  const release = metadata.labels[RELEASE_LABEL];
  const labels = [
    ...Object.entries(selector),
    ...(release === undefined ? [] : [[RELEASE_LABEL, release]]),
  ].map((pair) => pair.join("="));
  const own = labels.length === 0 ? [] : await readPodLabels();
  const foreign = labels.find((label) => !own.includes(label));
  return foreign === undefined ? null : `the pods with the label ${foreign}`;
}
