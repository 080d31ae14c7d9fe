import { mapValues } from "../map-values.js";
import { tagsField } from "../model/tags.js";
import { check } from "./checks/index.js";
import { CLUSTER_TYPES } from "./cluster-types.js";
import type { JsonObject } from "./json.js";
import type { ReplicatedConfig } from "./model.js";
import { printBalancer } from "./schema/balancers/balancer.js";
import { clusterKeys } from "./schema/cluster.js";
import type { ClusterConfig } from "./schema/cluster.js";
import { Unset, printKeys } from "./schema/keys.js";
import type { NodeConfig } from "./schema/node.js";
import { printReceiver } from "./schema/triggers/notify.js";
import { trigger } from "./schema/triggers/trigger.js";

/* Converts the model back to the keys and units of the YAML file, for plans and diffs. */

type Mapping = Readonly<Record<string, unknown>>;

/**
 * The file form, with defaults filled in and every load balancer at the top level. Unlike in a file, nodes are keyed by
 * address, and health checks and triggers by name, so that their order does not matter.
 * With `showsUnset`, an unset option has its empty value, so that a diff shows setting it as a change.
 */
export function toFileForm(config: ReplicatedConfig, { showsUnset = false } = {}): JsonObject {
  const { clusters, balancers, notifications = {} } = config;
  const form = {
    clusters: mapValues(clusters, (cluster) => clusterForm(cluster, Object.keys(notifications))),
    balancers: mapValues(balancers, printBalancer),
    notifications: mapValues(notifications, printReceiver),
  };
  // Also drops the keys whose value is undefined.
  const text = JSON.stringify(form, (_key, value: unknown) =>
    value instanceof Unset ? (showsUnset ? value.empty : undefined) : value,
  );
  return JSON.parse(text) as JsonObject;
}

const PRINTED_FIRST = "type nodes tags agents health_checks triggers notifications pass_without_checks";

function clusterForm(cluster: ClusterConfig, receivers: readonly string[]): Mapping {
  const { nodes, checks, triggers, ...fields } = cluster;
  const ownTriggers = triggers.filter(({ id }) => !receivers.includes(id));
  return {
    ...printKeys(clusterKeys, fields, PRINTED_FIRST),
    nodes: Object.fromEntries(nodes.map((node) => [node.addr, nodeForm(node)])),
    health_checks: Object.fromEntries(checks.map((each) => [each.id, check.print(each)])),
    triggers: Object.fromEntries(ownTriggers.map((each) => [each.id, trigger.print(each)])),
    ...(!CLUSTER_TYPES[cluster.type].hasFailover && { failover_policy: undefined }),
  };
}

function nodeForm({ addr, attributes, tags, isDisabled, isSpare }: NodeConfig): Mapping {
  return { addr, ...attributes, ...tagsField(tags), disabled: isDisabled, spare: isSpare };
}
