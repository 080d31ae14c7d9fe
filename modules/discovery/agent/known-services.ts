import { NO_SERVICES } from "../../../common/model/discovery/services.js";
import type { ServiceNode, ServiceNodes, Services } from "../../../common/model/discovery/services.js";
import { isSameNodes } from "../wire/services.js";
import { DiscoveryCache } from "./discovery-cache.js";
import { KnownCatalog } from "./known-catalog.js";
import type { StoredCatalog, StoredServices } from "../../../agent/state-store.js";

export type ServiceRole = "primary" | "replica";

export class KnownServices extends DiscoveryCache<StoredServices> {
  /** All nodes, with tags and attributes. The coordinators send them only to an agent that serves the Consul API. */
  readonly catalog: KnownCatalog;

  constructor(networkIdentity: string, stored: StoredServices | null, catalog: StoredCatalog | null = null) {
    super(networkIdentity, stored);
    this.catalog = new KnownCatalog(networkIdentity, catalog);
  }

  get hasData(): boolean {
    return this.stored !== null;
  }

  get all(): Services {
    return this.stored?.services ?? NO_SERVICES;
  }

  /** Returns whether anything changed. */
  update({ position, services }: Omit<StoredServices, "indexes">): boolean {
    const before = this.stored;
    const indexes = new Map<string, number>();
    const next = new Map<string, ServiceNodes>();
    let hasChanged = before === null || before.services.size !== services.size;
    for (const [cluster, nodes] of services) {
      const known = before?.services.get(cluster);
      const index = before?.indexes.get(cluster) ?? 0;
      const isSame = known !== undefined && isSameNodes(known, nodes);
      next.set(cluster, isSame ? known : nodes);
      // The index must grow even if the log position has not, so that blocking queries return.
      indexes.set(cluster, isSame ? index : Math.max(position.index, index + 1));
      hasChanged ||= !isSame;
    }
    return this.replace({ position, services: hasChanged ? next : this.all, indexes }, hasChanged);
  }

  /** The version of the cluster's node list, which grows with each change. 0 for an unknown cluster. */
  indexOf(cluster: string): number {
    return this.stored?.indexes.get(cluster) ?? 0;
  }

  /** The nodes that a client on this host can use, including backup nodes. */
  nodesOf(cluster: string, role: ServiceRole | null): readonly ServiceNode[] {
    const nodes = [...(this.all.get(cluster)?.values() ?? [])];
    const usable = nodes.filter((node) => this.isReachable(node));
    if (role === null) return usable.filter(({ isActive }) => isActive);
    if (role === "primary") return usable.filter(({ isPrimary }) => isPrimary);
    // The primary is only a backup for reads.
    const readable = usable.filter(({ isReplica }) => isReplica);
    return readable.map((node) => ({ ...node, isBackup: node.isBackup || node.isPrimary }));
  }
}

/** Leaves out backup nodes unless there are no others. */
export function preferredNodes(nodes: readonly ServiceNode[]): readonly ServiceNode[] {
  const regular = nodes.filter(({ isBackup }) => !isBackup);
  return regular.length > 0 ? regular : nodes;
}
