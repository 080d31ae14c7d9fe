/** Finds properties that no node or cluster has. Liquid reads them as nil in conditions, `map`, `sort` and `sum`. */
import { Context } from "liquidjs";

/** Only Unix sockets have a path. */
const OPTIONAL = ["path"];

export class CheckedContext extends Context {
  /** The objects with a fixed set of properties. */
  readonly #kinds = new Map<unknown, "node" | "cluster">();
  /** A message for each unknown property that the template has read. */
  readonly unknown = new Map<string, string>();

  watch(clusters: readonly { readonly nodes: readonly object[] }[]): void {
    for (const cluster of clusters) {
      this.#kinds.set(cluster, "cluster");
      for (const node of cluster.nodes) this.#kinds.set(node, "node");
    }
  }

  override readProperty(...[owner, key]: Parameters<Context["readProperty"]>): unknown {
    const value: unknown = super.readProperty(owner, key);
    const kind = value === undefined ? this.#kinds.get(owner) : undefined;
    if (kind !== undefined && typeof key === "string" && !OPTIONAL.includes(key) && !this.unknown.has(key)) {
      const known = Object.getOwnPropertyNames(owner).join(", ");
      const advice = kind === "node" ? `. For an attribute, write attributes.${key}` : "";
      this.unknown.set(
        key,
        `a ${kind} has no property ${JSON.stringify(key)}, so it reads as nil. It has ${known}${advice}`,
      );
    }
    return value;
  }
}
