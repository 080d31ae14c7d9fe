import type { NodeRecord, StateView } from "../model.js";

/** False if an attribute keeps new traffic from the node even in rotation, so that it cannot replace another node. */
export function acceptsTraffic(state: Pick<StateView, "config">, node: NodeRecord): boolean {
  return node.attributes["weight"] !== 0 && nginxExclusionOf(state, node) === undefined;
}

/** The attribute that marks the node as down in nginx, if an nginx routes to its cluster. */
export function nginxExclusionOf(
  { config }: Pick<StateView, "config">,
  { cluster, attributes }: NodeRecord,
): string | undefined {
  return ["down", "drain"].find(
    (name) =>
      attributes[name] === true &&
      Object.values(config.value.balancers).some(
        ({ type, clusters }) => type === "nginx" && clusters.includes(cluster),
      ),
  );
}
