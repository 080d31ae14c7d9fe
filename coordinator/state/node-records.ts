import { Grouped } from "../../common/grouped.js";
import type { NodeKey } from "../../common/model/node.js";
import type { NodeRecord } from "./model.js";

/** All nodes by their keys. An entry is about few of a hundred thousand: those of one cluster or agent are found directly. */
export class NodeRecords extends Map<NodeKey, NodeRecord> {
  readonly #byCluster = new Grouped<NodeKey, NodeRecord>();
  readonly #byAgent = new Grouped<NodeKey, NodeRecord>();

  /** In the order of all nodes. */
  ofCluster(name: string): readonly NodeRecord[] {
    return [...this.#byCluster.of(name).values()];
  }

  /** In an order that differs between members, once a node has moved. */
  declaredBy(agentId: string): readonly NodeRecord[] {
    return [...this.#byAgent.of(agentId).values()];
  }

  override set(key: NodeKey, node: NodeRecord): this {
    const before = this.get(key)?.declaredBy ?? null;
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
    return super.delete(key);
  }

  static from(nodes: Iterable<readonly [NodeKey, NodeRecord]>): NodeRecords {
    const records = new NodeRecords();
    for (const [key, node] of nodes) records.set(key, node);
    return records;
  }
}
