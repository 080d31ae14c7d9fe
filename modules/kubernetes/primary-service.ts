/** Keeps the selector of the primary Service on the primary's pod. One pod name can never select two servers. */
import { isDeepStrictEqual } from "node:util";
import { mapValues } from "../../common/map-values.js";
import { currentPrimary, isExternalNode } from "../../coordinator/state/failover/primary.js";
import type { NodeRecord } from "../../coordinator/state/model.js";
import type { KubernetesCondition } from "../../coordinator/state/tier/model.js";
import { clusterNodes } from "../../coordinator/state/state.js";
import { KubernetesError, hasHttpStatus } from "./api-error.js";
import type { ObjectTask, ServiceTarget, TaskContext, TaskImpact } from "./object-task.js";
import { ANNOTATIONS, POD_NAME_LABEL, SERVICE_RESOURCE } from "./objects.js";
import type { ServiceObject } from "./objects.js";
import { readOwnService } from "./ownership.js";
import { podOfNode, podOrdinal } from "./pods.js";
import { disconnectStrayClients } from "./stray-clients.js";

/** A new leader disconnects the clients of a move this recent, because its predecessor may not have finished. */
const RECENT_MOVE_MS = 120_000;
const ANY_POD = "*";

export class PrimaryService implements ObjectTask {
  readonly object: string;
  readonly cluster: string;
  readonly isUrgent = true;
  readonly #target: ServiceTarget;
  readonly #context: TaskContext;
  /** See `KubernetesCondition.selected`. */
  #selected: string | undefined;
  /** The last move that this leader has seen. Null before its first read. */
  #movedAt: string | null = null;

  constructor(target: ServiceTarget, context: TaskContext) {
    this.object = `Service ${target.service}`;
    this.cluster = target.cluster;
    this.#target = target;
    this.#context = context;
  }

  async desired(): Promise<string> {
    return this.#primary()?.addr ?? "";
  }

  async reconcile(signal: AbortSignal): Promise<void> {
    const { api, confirmLeadership, logger } = this.#context;
    const onRead = (read: ServiceObject): void => this.#noteSelected(read);
    const service = await readOwnService(this.#context, this.#target, signal, onRead).catch(
      (thrown: unknown) => {
        if (hasHttpStatus(thrown, 404)) this.#selected = "";
        throw thrown;
      },
    );
    this.#observe(service);
    if (this.#patchFor(service) === null) return;
    await confirmLeadership();
    const patch = this.#patchFor(service);
    if (patch === null) return;
    this.#observe(await api.patch(SERVICE_RESOURCE, this.#target.service, patch, signal));
    logger.info("kubernetes.primary_selected", {
      cluster: this.cluster,
      service: this.#target.service,
      node: this.#selected,
    });
  }

  impact(reported: KubernetesCondition | undefined): TaskImpact {
    const selected = this.#selected ?? reported?.selected;
    if (selected === undefined)
      return { severity: "error", consequence: `${this.object} may not route to the primary` };
    if (selected === this.#primary()?.addr)
      return {
        severity: "warning",
        selected,
        consequence: `Failover still works, but ${this.object} would stay on ${selected}`,
      };
    const route = selected === "" ? "does not route to" : `routes to ${selected}, which is not`;
    return {
      severity: "error",
      selected,
      consequence: `${this.object} ${route} the primary, so writes through it fail`,
    };
  }

  /** Null if the Service is up to date, or if no primary is known. The operator routes to an external one. */
  #patchFor({ metadata, spec }: ServiceObject): object | null {
    const { statefulSet } = this.#target;
    const primary = this.#primary();
    if (primary === undefined || isExternalNode(this.#context.replica.state, primary)) return null;
    const pod = podOfNode({ name: statefulSet, namespace: metadata.namespace }, primary);
    if (pod === null)
      throw new KubernetesError(
        `The primary, ${primary.addr}, is not a pod of StatefulSet ${statefulSet}`,
        `Correct stateful_set in coordinator.kubernetes, or promote a pod: duckctl nodes promote ${this.cluster} ADDR`,
      );
    const selector = { [POD_NAME_LABEL]: pod };
    const term = String(this.#context.term);
    if (isDeepStrictEqual(spec.selector, selector) && metadata.annotations[ANNOTATIONS.term] === term)
      return null;
    const from = Object.keys(spec.selector).length === 0 ? pod : (spec.selector[POD_NAME_LABEL] ?? ANY_POD);
    const now = new Date(this.#context.clock.wallMs()).toISOString();
    const move = from === pod ? {} : { [ANNOTATIONS.movedFrom]: from, [ANNOTATIONS.movedAt]: now };
    return {
      metadata: {
        resourceVersion: metadata.resourceVersion,
        annotations: { [ANNOTATIONS.owner]: statefulSet, [ANNOTATIONS.term]: term, ...move },
      },
      spec: { selector: { ...mapValues(spec.selector, () => null), ...selector } },
    };
  }

  /** Moves are read from the object, so one whose response was lost counts too. */
  #observe(service: ServiceObject): void {
    const { clock } = this.#context;
    const { annotations } = service.metadata;
    this.#noteSelected(service);
    const movedAt = annotations[ANNOTATIONS.movedAt] ?? "";
    const isNew =
      this.#movedAt === null
        ? clock.wallMs() - Date.parse(movedAt) < RECENT_MOVE_MS
        : movedAt !== this.#movedAt;
    this.#movedAt = movedAt;
    if (!isNew) return;
    for (const node of this.#nodesOf(service, annotations[ANNOTATIONS.movedFrom]))
      void disconnectStrayClients(node, this.#context);
  }

  #noteSelected(service: ServiceObject): void {
    this.#selected = this.#nodesOf(service, service.spec.selector[POD_NAME_LABEL])[0]?.addr ?? "";
  }

  #nodesOf({ metadata: { namespace } }: ServiceObject, pod: string | undefined): readonly NodeRecord[] {
    const { state } = this.#context.replica;
    const name = this.#target.statefulSet;
    const isOtherPod = pod !== undefined && podOrdinal(name, pod) === null;
    return clusterNodes(state, this.cluster).filter((node) =>
      isExternalNode(state, node)
        ? isOtherPod
        : pod === ANY_POD || pod === podOfNode({ name, namespace }, node),
    );
  }

  #primary(): NodeRecord | undefined {
    return currentPrimary(this.#context.replica.state, this.cluster)?.node;
  }
}
