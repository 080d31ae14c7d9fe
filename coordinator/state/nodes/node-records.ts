import { GroupedMap } from "../grouped-map.js";
import type { NodeKey } from "../../../common/model/node.js";
import type { NodeRecord } from "../model.js";

/** All nodes by key, with indexes by cluster and by agent, so that an entry need not scan 100,000 nodes. */
export class NodeRecords extends Map<NodeKey, NodeRecord> {
  readonly #byCluster = new GroupedMap<NodeKey, NodeRecord>();
  readonly #byAgent = new GroupedMap<NodeKey, NodeRecord>();
  /** Caches each cluster's sorted addresses. Every decision needs them, and sorting 10,000 takes milliseconds. */
  readonly #sorted = new Map<string, readonly string[]>();

  /** A cluster's nodes, in insertion order. */
  ofCluster(name: string): readonly NodeRecord[] {
    return [...this.#byCluster.of(name).values()];
  }

  /** The addresses of a cluster's nodes, sorted. */
  addrsOf(cluster: string): readonly string[] {
    const existing = this.#sorted.get(cluster);
    if (existing !== undefined) return existing;
    const addrs = this.ofCluster(cluster)
      .map(({ addr }) => addr)
      .sort();
    if (addrs.length > 0) this.#sorted.set(cluster, addrs);
    return addrs;
  }

  /** The nodes that an agent registered. The order may differ between coordinators once a node has changed agents. */
  declaredBy(agentId: string): readonly NodeRecord[] {
    return [...this.#byAgent.of(agentId).values()];
  }

  override set(key: NodeKey, node: NodeRecord): this {
    const existing = this.get(key);
    if (existing === undefined) this.#sorted.delete(node.cluster);
    const before = existing?.declaredBy ?? null;
    if (before !== null && before !== node.declaredBy) this.#byAgent.delete(before, key);
    if (node.declaredBy !== null) this.#byAgent.set(node.declaredBy, key, node);
    this.#byCluster.set(node.cluster, key, node);
    return super.set(key, node);
  }

  override delete(key: NodeKey): boolean {
    const node = this.get(key);
    if (node === undefined) return false;
    if (node.declaredBy !== null) this.#byAgent.delete(node.declaredBy, key);
    this.#byCluster.delete(node.cluster, key);
    this.#sorted.delete(node.cluster);
    return super.delete(key);
  }

  static from(nodes: Iterable<readonly [NodeKey, NodeRecord]>): NodeRecords {
    const records = new NodeRecords();
    for (const [key, node] of nodes) records.set(key, node);
    return records;
  }
}
