/** Nodes in the format of Prometheus's HTTP service discovery. Pure. */
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { withoutSecretValues } from "./secret-attributes.js";
import { publicAttributes } from "../../../common/config/secrets/public-attributes.js";
import { parseAddress } from "../../../common/model/address.js";
import { effectiveTags, ownTags } from "../../../common/model/tags.js";
import { currentPrimary, publishedRoleOf } from "../../../coordinator/state/failover/primary.js";
import type { NodeRecord, StateView } from "../../../coordinator/state/model.js";
import { clusterNodes, isActive } from "../../../coordinator/state/state.js";

export type TargetGroup = {
  readonly targets: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
};

/** Prometheus drops `__meta_` labels after relabelling, so a change of state does not start new time series. */
const PREFIX = "__meta_clusterduck_";

type Options = {
  /** A guest gets no tags and attributes, as in the rest of the API. */
  readonly isGuest: boolean;
  readonly secretValues?: readonly string[];
  readonly localAgentOf: (node: NodeRecord) => string | null;
};

/** One group per node, in any state. Nodes on Unix sockets are left out, because Prometheus cannot scrape them. */
export function* targetGroupsOf(
  state: Pick<StateView, "config" | "nodes" | "failovers" | "agents">,
  cluster: ClusterConfig,
  { isGuest, secretValues, localAgentOf }: Options,
): Generator<TargetGroup> {
  const primary = currentPrimary(state, cluster.name);
  for (const record of clusterNodes(state, cluster.name)) {
    const node = withoutSecretValues(record, secretValues);
    const address = parseAddress(node.addr);
    if (address.kind === "unix") continue;
    const role = publishedRoleOf(node, primary);
    const tags = effectiveTags(cluster, { tags: ownTags(node), role });
    const labels = {
      cluster: cluster.name,
      cluster_type: cluster.type,
      host: node.addr.slice(0, node.addr.lastIndexOf(":")),
      port: String(address.port),
      state: node.state,
      in_rotation: String(isActive(node)),
      override: node.overlay?.kind ?? "",
      role: role ?? "",
      // The record has the zone at the node's last decision, when it may have had no agent yet.
      zone: state.agents.get(localAgentOf(node) ?? "")?.zone ?? node.zone,
      // The outer commas let one pattern match a tag at any position, as with Prometheus's other discoveries.
      ...(isGuest ? {} : { tags: `,${tags.join(",")},`, ...attributeLabelsOf(node) }),
    };
    yield {
      targets: [node.addr],
      labels: Object.fromEntries(Object.entries(labels).map(([name, value]) => [PREFIX + name, value])),
    };
  }
}

/** Label names cannot contain `.` or `-`. If two attributes get the same name, one that is already spelled so wins. */
function attributeLabelsOf(node: NodeRecord): Readonly<Record<string, string>> {
  const labels: Record<string, string> = {};
  for (const [attribute, value] of Object.entries(publicAttributes(node.attributes))) {
    const name = attribute.replaceAll(/\W/g, "_");
    if (name === attribute) labels[`attribute_${name}`] = value;
    else labels[`attribute_${name}`] ??= value;
  }
  return labels;
}
