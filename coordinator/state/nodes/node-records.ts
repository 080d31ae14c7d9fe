import { GroupedMap } from "../grouped-map.js";
import type { NodeKey } from "../../../common/model/node.js";
import type { NodeRecord } from "../model.js";

/** All nodes by their keys. An entry is about few of a hundred thousand: those of one cluster or agent are found directly. */
export class NodeRecords extends Map<NodeKey, NodeRecord> {
  readonly #byCluster = new GroupedMap<NodeKey, NodeRecord>();
  readonly #byAgent = new GroupedMap<NodeKey, NodeRecord>();
  /** By cluster, until it gains or loses a node: every cut names all of them, and to sort 10,000 takes milliseconds. */
  readonly #sorted = new Map<string, readonly string[]>();

  /** In the order of all nodes. */
  ofCluster(name: string): readonly NodeRecord[] {
    return [...this.#byCluster.of(name).values()];
  }

  /** Sorted. */
  addrsOf(cluster: string): readonly string[] {
    const known = this.#sorted.get(cluster);
    if (known !== undefined) return known;
    const addrs = this.ofCluster(cluster)
      .map(({ addr }) => addr)
      .sort();
    if (addrs.length > 0) this.#sorted.set(cluster, addrs);
    return addrs;
  }

  /** In an order that differs between members, once a node has moved. */
  declaredBy(agentId: string): readonly NodeRecord[] {
    return [...this.#byAgent.of(agentId).values()];
  }

  override set(key: NodeKey, node: NodeRecord): this {
    const known = this.get(key);
    if (known === undefined) this.#sorted.delete(node.cluster);
    const before = known?.declaredBy ?? null;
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
