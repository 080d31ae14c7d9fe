import { memoizeByObject } from "../../../common/memoize.js";
import { reuseUnchanged } from "../../../common/model/discovery/catalog.js";
import type { Catalog, CatalogCluster } from "../../../common/model/discovery/catalog.js";
import { DiscoveryCache } from "./discovery-cache.js";
import type { StoredCatalog } from "../../../agent/state-store.js";

export class KnownCatalog extends DiscoveryCache<StoredCatalog> {
  /**
   * The catalog without the loopback nodes of other hosts. The same object until the catalog changes.
   * Null if no coordinator has sent a catalog. Coordinators older than 1.0.0-alpha.18 never send one, and
   * the agent discards its catalog when it learns of a change while only such coordinators are connected.
   */
  get current(): Catalog | null {
    return this.stored === null ? null : this.#visibleCatalog(this.stored.catalog);
  }

  /** Returns whether anything changed. */
  update({ position, catalog: received }: StoredCatalog): boolean {
    const catalog = reuseUnchanged(this.stored?.catalog ?? null, received);
    return this.replace({ position, catalog }, catalog !== this.stored?.catalog);
  }

  /** Forgets a catalog that is known to be out of date. */
  discard(): void {
    this.replace(null, this.stored !== null);
  }

  readonly #visibleCatalog = memoizeByObject(
    (catalog: Catalog) => new Map([...catalog].map(([name, each]) => [name, this.#visibleCluster(each)])),
  );

  readonly #visibleCluster = memoizeByObject((cluster: CatalogCluster): CatalogCluster => {
    const nodes = [...cluster.nodes].filter(([, node]) => this.isReachable(node));
    return nodes.length === cluster.nodes.size ? cluster : { ...cluster, nodes: new Map(nodes) };
  });
}
