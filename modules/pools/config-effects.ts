import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { groupBy } from "../../common/group-by.js";
import { counted } from "../../common/text/plural.js";
import type { ConfigPreview } from "../../coordinator/api/context.js";
import { poolCapacity } from "../../coordinator/state/nodes/pool-servers.js";
import { clusterConfig, clusterNodes } from "../../coordinator/state/state.js";
import { removableServers } from "./plan.js";

/** What a configuration change does to pool servers. */
export function poolConfigEffects(preview: ConfigPreview): string[] {
  return [
    ...orphanEffects(preview),
    ...Object.values(preview.after.config.value.clusters).flatMap((cluster) =>
      resizeEffects(preview, cluster),
    ),
  ];
}

function orphanEffects({ before, after }: ConfigPreview): string[] {
  const orphans = [...before.poolServers.values()].filter(
    ({ cluster, phase }) =>
      phase !== "stopping" && phase !== "failed" && clusterConfig(after, cluster)?.pool === undefined,
  );
  return [...groupBy(orphans, ({ cluster }) => cluster)].map(
    ([cluster, servers]) => `cluster ${cluster} stops its ${counted(servers.length, "pool server")}`,
  );
}

/** What the pool does to reach a changed size. Its sizes count the other nodes of the cluster too. */
function resizeEffects({ before, after }: ConfigPreview, cluster: ClusterConfig): string[] {
  const { name, pool, minActiveNodes, minSpareNodes } = cluster;
  if (pool === undefined) return [];
  const { servers, have, spare, wanted } = poolCapacity(after, cluster);
  const former = clusterConfig(before, name);
  const isSameSize = former?.minActiveNodes === minActiveNodes && former.minSpareNodes === minSpareNodes;
  if (isSameSize && former.pool !== undefined && poolCapacity(before, former).have === have) return [];
  if (have < wanted) return [`cluster ${name} needs ${counted(wanted - have, "more pool server")}`];
  const removable = removableServers(servers, clusterNodes(after, name)).length;
  const stopped = Math.min(have - wanted, removable);
  const parked = Math.min(have - spare - minActiveNodes, minSpareNodes - spare, removable - stopped);
  return [
    ...(stopped > 0
      ? [`cluster ${name} stops ${stopped} of its ${counted(servers.length, "pool server")}`]
      : []),
    ...(parked > 0
      ? [`cluster ${name} takes ${counted(parked, "pool server")} out of rotation, as spare capacity`]
      : []),
  ];
}
