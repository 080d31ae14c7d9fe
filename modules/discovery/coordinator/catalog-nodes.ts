import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { withoutSecretValues } from "./secret-attributes.js";
import { publicAttributes } from "../../../common/config/secrets/public-attributes.js";
import type { CatalogCluster, CatalogNode } from "../../../common/model/discovery/catalog.js";
import type { ServiceNodes } from "../../../common/model/discovery/services.js";
import { ownTags } from "../../../common/model/tags.js";
import { networkScopeOf } from "../../../coordinator/state/nodes/network-scope.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import { trafficWeightOf } from "./service-nodes.js";

/**
 * A cluster's entry in the catalog. Pure.
 * @param serving The result of `serviceNodesOf`. Rotation and roles are read from it, so the catalog agrees with DNS.
 */
export function catalogClusterOf(
  cluster: ClusterConfig,
  records: readonly NodeRecord[],
  serving: ServiceNodes,
  context: Parameters<typeof networkScopeOf>[1] & { readonly secretValues?: readonly string[] },
): CatalogCluster {
  // While no node has reported a role, queries by role return all nodes. That does not make each one the primary.
  const hasKnownRoles = records.some(({ role }) => role !== null);
  const nodes = new Map<string, CatalogNode>();
  for (const record of records) {
    const { addr, attributes, overlay } = record;
    const networkIdentity = networkScopeOf(record, context);
    if (networkIdentity === null) continue;
    const served = serving.get(addr);
    const isPrimary = hasKnownRoles && served?.isPrimary === true;
    const isReplica = !isPrimary && record.role === "replica";
    const isInRotation = served?.isActive === true;
    const published = withoutSecretValues(record, context.secretValues);
    nodes.set(addr, {
      addr,
      weight: trafficWeightOf(record),
      isBackup: attributes["backup"] === true,
      isInRotation,
      isInMaintenance: !isInRotation && overlay !== null && overlay.kind !== "spare",
      role: isPrimary ? "primary" : isReplica ? "replica" : null,
      tags: ownTags(published),
      attributes: publicAttributes(published.attributes),
      networkIdentity,
    });
  }
  return { tags: cluster.tags ?? [], nodes };
}
