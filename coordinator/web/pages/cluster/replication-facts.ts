/** Replication links and lag change without an event, so the page polls them for a Redis cluster. */
import type { ClusterJson, MeasurementsResponseJson, NodeJson } from "../../live/model.js";
import { appliedIndex } from "../../live/store.js";
import { apiPath, useApi } from "../../live/use-api.js";

/** A larger cluster is not polled, and has no diagram. */
export const REPLICATION_NODES_MAX = 50;
const REFRESH_MS = 2_000;

export type ReplicationFacts = {
  /** Adds the latest facts to a node of the store. */
  readonly refreshed: (node: NodeJson) => NodeJson;
  readonly lagBytesOf: (addr: string) => number | null;
  readonly problem: string;
};

export function useReplicationFacts({ name: cluster, nodes: count, primary }: ClusterJson): ReplicationFacts {
  const isPolled = count <= REPLICATION_NODES_MAX;
  const nodes = useApi<readonly NodeJson[]>(isPolled ? apiPath("nodes", { cluster }) : null, {
    on: [appliedIndex.value],
    everyMs: REFRESH_MS,
  });
  const lags = useApi<MeasurementsResponseJson>(
    isPolled ? apiPath("measurements", { cluster, since: "1h", withNodes: true, withoutPoints: true }) : null,
    { on: [primary], everyMs: REFRESH_MS },
  );
  return {
    refreshed: (node) => {
      // A response from before the node's last decision is older than the store.
      const polled = nodes.data?.find(
        ({ addr, cutIndex }) => addr === node.addr && cutIndex === node.cutIndex,
      );
      if (polled === undefined || nodes.problem !== "") return node;
      const { facts, roleNote, routedRole, reads } = polled;
      return { ...node, facts, roleNote, routedRole, reads };
    },
    lagBytesOf: (addr) =>
      lags.problem === "" ? (lags.data?.nodes.find((each) => each.addr === addr)?.lagBytes ?? null) : null,
    problem: nodes.problem || lags.problem,
  };
}
