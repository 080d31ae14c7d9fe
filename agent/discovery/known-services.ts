import { isOlderToken } from "../../appliers/file/apply-queue.js";
import type { FencingToken } from "../../common/model/delivery.js";
import { NO_SERVICES } from "../../common/model/services.js";
import type { ServiceNode, ServiceNodes, Services } from "../../common/model/services.js";
import { isSameNodes } from "../../common/wire/services.js";

/** What is answered after a restart, before a coordinator has spoken. */
export type KeptServices = {
  readonly position: FencingToken;
  readonly services: Services;
  /** As `indexOf` gives them. Key: cluster. */
  readonly indexes: ReadonlyMap<string, number>;
};

export type Role = "primary" | "replica";

/** Where services are, as coordinators told last: it stays so while none of them is there. */
export class KnownServices {
  readonly #networkIdentity: string;
  readonly #listeners = new Set<() => void>();
  #kept: KeptServices | null;

  /** @param kept Null: nobody has ever told anything. */
  constructor(networkIdentity: string, kept: KeptServices | null) {
    this.#networkIdentity = networkIdentity;
    this.#kept = kept;
  }

  get kept(): KeptServices | null {
    return this.#kept;
  }

  get isTold(): boolean {
    return this.#kept !== null;
  }

  get all(): Services {
    return this.#kept?.services ?? NO_SERVICES;
  }

  /** False: nothing is otherwise. Coordinators that are behind are not heard: programs never go back. */
  take({ position, services }: Omit<KeptServices, "indexes">): boolean {
    const before = this.#kept;
    if (before !== null && isOlderToken(position, before.position)) return false;
    const indexes = new Map<string, number>();
    const next = new Map<string, ServiceNodes>();
    let isNews = before === null || before.services.size !== services.size;
    for (const [cluster, nodes] of services) {
      const known = before?.services.get(cluster);
      const index = before?.indexes.get(cluster) ?? 0;
      const isSame = known !== undefined && isSameNodes(known, nodes);
      next.set(cluster, isSame ? known : nodes);
      // Greater in any case, so that whoever waits for another one wakes.
      indexes.set(cluster, isSame ? index : Math.max(position.index, index + 1));
      isNews ||= !isSame;
    }
    this.#kept = { position, services: isNews ? next : this.all, indexes };
    if (isNews) for (const listener of this.#listeners) listener();
    return isNews;
  }

  /** Another one whenever the cluster's nodes are others; 0 for a cluster that there is not. */
  indexOf(cluster: string): number {
    return this.#kept?.indexes.get(cluster) ?? 0;
  }

  /** Nodes that a program on this host may use, those in reserve marked as such. */
  nodesOf(cluster: string, role: Role | null): readonly ServiceNode[] {
    const nodes = [...(this.all.get(cluster)?.values() ?? [])];
    const usable = nodes.filter(
      ({ networkIdentity }) => networkIdentity === "" || networkIdentity === this.#networkIdentity,
    );
    if (role === null) return usable.filter(({ isActive }) => isActive);
    if (role === "primary") return usable.filter(({ isPrimary }) => isPrimary);
    // A primary is read from when there is nobody else.
    const readable = usable.filter(({ isReplica }) => isReplica);
    return readable.map((node) => ({ ...node, isBackup: node.isBackup || node.isPrimary }));
  }

  /** The returned function ends it. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}

/** Those in reserve only when there are no others. */
export function firstChoice(nodes: readonly ServiceNode[]): readonly ServiceNode[] {
  const first = nodes.filter(({ isBackup }) => !isBackup);
  return first.length > 0 ? first : nodes;
}
