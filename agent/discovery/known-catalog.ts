import { isOlderToken } from "../../appliers/file/apply-queue.js";
import { reuseUnchanged } from "../../common/model/catalog.js";
import type { Catalog, CatalogCluster } from "../../common/model/catalog.js";
import type { FencingToken } from "../../common/model/delivery.js";

/** What the agent stores, so that it can serve the catalog after a restart without a coordinator. */
export type StoredCatalog = { readonly position: FencingToken; readonly catalog: Catalog };

/** Caches the catalog that the coordinators last reported. The cache stays valid while none is reachable. */
export class KnownCatalog {
  readonly #networkIdentity: string;
  readonly #listeners = new Set<() => void>();
  readonly #visibleClusters = new WeakMap<CatalogCluster, CatalogCluster>();
  #stored: StoredCatalog | null;
  #visible: Catalog | null = null;

  constructor(networkIdentity: string, stored: StoredCatalog | null) {
    this.#networkIdentity = networkIdentity;
    this.#stored = stored;
  }

  /** Includes the loopback nodes of other hosts. `position` is the log position that the catalog reflects. */
  get stored(): StoredCatalog | null {
    return this.#stored;
  }

  /**
   * The catalog without the loopback nodes of other hosts. The same object until the catalog changes.
   * Null if no coordinator has sent a catalog. Coordinators older than 1.0.0-alpha.18 never send one, and
   * the agent discards its catalog when it learns of a change while only such coordinators are connected.
   */
  get current(): Catalog | null {
    if (this.#stored === null) return null;
    this.#visible ??= new Map(
      [...this.#stored.catalog].map(([name, each]) => [name, this.#visiblePart(each)]),
    );
    return this.#visible;
  }

  /** Returns whether anything changed. Ignores a stale catalog, so clients never see an older state. */
  update({ position, catalog: received }: StoredCatalog): boolean {
    const before = this.#stored;
    if (before !== null && isOlderToken(position, before.position)) return false;
    const catalog = reuseUnchanged(before?.catalog ?? null, received);
    this.#stored = { position, catalog };
    if (catalog === before?.catalog) return false;
    this.#onChanged();
    return true;
  }

  /** Forgets a catalog that is known to be out of date. */
  discard(): void {
    if (this.#stored === null) return;
    this.#stored = null;
    this.#onChanged();
  }

  /** The change may concern only nodes that `current` hides. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  #onChanged(): void {
    this.#visible = null;
    for (const listener of this.#listeners) listener();
  }

  #visiblePart(cluster: CatalogCluster): CatalogCluster {
    const known = this.#visibleClusters.get(cluster);
    if (known !== undefined) return known;
    const nodes = [...cluster.nodes].filter(
      ([, { networkIdentity }]) => networkIdentity === "" || networkIdentity === this.#networkIdentity,
    );
    const visible = nodes.length === cluster.nodes.size ? cluster : { ...cluster, nodes: new Map(nodes) };
    this.#visibleClusters.set(cluster, visible);
    return visible;
  }
}
