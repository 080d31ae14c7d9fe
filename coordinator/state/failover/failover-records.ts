import { GroupedMap } from "../grouped-map.js";
import type { StateView } from "../model.js";
import type { FailoverRecord } from "./model.js";

/** The failover records by ID, indexed by cluster. Every lease, vote and route looks up its cluster's records. */
export class FailoverRecords extends Map<string, FailoverRecord> {
  readonly #byCluster = new GroupedMap<string, FailoverRecord>();

  static from(records: Iterable<readonly [string, FailoverRecord]>): FailoverRecords {
    const indexed = new FailoverRecords();
    for (const [id, record] of records) indexed.set(id, record);
    return indexed;
  }

  ofCluster(name: string): Iterable<FailoverRecord> {
    return this.#byCluster.of(name).values();
  }

  override set(id: string, record: FailoverRecord): this {
    this.#byCluster.set(record.cluster, id, record);
    return super.set(id, record);
  }

  override delete(id: string): boolean {
    this.#byCluster.delete(this.get(id)?.cluster ?? "", id);
    return super.delete(id);
  }
}

/** A cluster's failover records, oldest first. */
export function clusterFailovers(
  { failovers }: Pick<StateView, "failovers">,
  cluster: string,
): Iterable<FailoverRecord> {
  if (failovers instanceof FailoverRecords) return failovers.ofCluster(cluster);
  return [...failovers.values()].filter((record) => record.cluster === cluster);
}
