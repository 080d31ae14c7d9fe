import type { Clock } from "../../../common/async/clock.js";
import type { Catalog, CatalogCluster, CatalogNode } from "../../../common/model/discovery/catalog.js";
import { compareText } from "../../../common/text/compare-text.js";
import { consulInstanceOf } from "./instance.js";
import type { ConsulInstance } from "./instance.js";

type Service = {
  readonly name: string;
  readonly cluster: CatalogCluster;
  readonly version: number;
  /** Sorted by address, when a query first needs them. */
  nodes?: readonly CatalogNode[];
};

/**
 * The catalog as Consul services, with versions from which the indexes of responses are taken.
 *
 * A version is the time of a change in milliseconds, and at least the previous version plus 1. So it also grows across
 * restarts, without being stored. A log position would repeat, because rotation can change without a log entry.
 */
export class ConsulServices {
  readonly #datacenter: string;
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #instances = new WeakMap<CatalogNode, { context: string; instance: ConsulInstance }>();
  #services: ReadonlyMap<string, Service> = new Map();
  #namesByLowerCase: ReadonlyMap<string, string> = new Map();
  #version = 0;
  /** The version at which a cluster was last added or removed. */
  #namesVersion = 0;

  constructor(datacenter: string, clock: Pick<Clock, "wallMs">) {
    this.#datacenter = datacenter;
    this.#clock = clock;
  }

  get hasData(): boolean {
    return this.#version > 0;
  }

  update(catalog: Catalog): void {
    const before = this.#services;
    const version = Math.max(this.#version + 1, Math.floor(this.#clock.wallMs()));
    const sorted = [...catalog].sort(([left], [right]) => compareText(left, right));
    this.#services = new Map(
      sorted.map(([name, cluster]) => {
        const known = before.get(name);
        return [name, known?.cluster === cluster ? known : { name, cluster, version }];
      }),
    );
    if (!this.hasData || before.size !== catalog.size || sorted.some(([name]) => !before.has(name))) {
      this.#namesVersion = version;
      this.#namesByLowerCase = new Map(sorted.map(([name]) => [name.toLowerCase(), name]));
    }
    this.#version = version;
  }

  /** Grows whenever the instances of the service may have changed. Null stands for all services. */
  versionOf(service: string | null): number {
    if (service === null) return this.#version;
    return Math.max(this.#namesVersion, this.#services.get(this.resolve(service))?.version ?? 0);
  }

  /**
   * The service of that name if it exists, or all services for null. Sorted by name. Instances are converted while they
   * are iterated, and later updates do not affect them.
   */
  select(
    requested: string | null,
  ): readonly (readonly [name: string, instances: Iterable<ConsulInstance>])[] {
    const services =
      requested === null ? [...this.#services.values()] : [this.#services.get(this.resolve(requested))];
    return services.filter((each) => each !== undefined).map((each) => [each.name, this.#instancesOf(each)]);
  }

  /** Ignores case unless the name matches exactly. Consul would merge "Web" and "web", and so mix their traffic. */
  resolve(name: string): string {
    return this.#services.has(name) ? name : (this.#namesByLowerCase.get(name.toLowerCase()) ?? name);
  }

  *#instancesOf(service: Service): Generator<ConsulInstance> {
    const { name, cluster } = service;
    const context = JSON.stringify([name, cluster.tags]);
    service.nodes ??= [...cluster.nodes.values()].sort((left, right) => compareText(left.addr, right.addr));
    for (const node of service.nodes) {
      let known = this.#instances.get(node);
      if (known?.context !== context) {
        known = { context, instance: consulInstanceOf({ name, tags: cluster.tags }, node, this.#datacenter) };
        this.#instances.set(node, known);
      }
      yield known.instance;
    }
  }
}
