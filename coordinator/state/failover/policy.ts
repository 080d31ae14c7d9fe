/** A cluster's failover policy. Older versions store a key that has its former default like one that is not set. */
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import { UNSET_BACKUP_BYTES } from "../../../common/config/schema/modules/backup-size.js";
import { presumption } from "../../../common/config/schema/modules/failover-policy.js";
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { parseYaml, toData } from "../../../common/config/yaml/document.js";
import { objectOf, preprocess } from "../../../common/config/yaml/preprocess.js";
import { memoizeByObject } from "../../../common/memoize.js";
import { numericAddrOf, parseAddress } from "../../../common/model/address.js";
import { isLoopbackHost } from "../../../common/net/loopback.js";
import type { StateView, NodeRecord } from "../model.js";
import { clusterConfig } from "../state.js";

export function failoverPolicyOf(state: Pick<StateView, "config">, cluster: string): FailoverPolicy {
  const stored = clusterConfig(state, cluster)?.failoverPolicy ?? CONFIG_DEFAULTS.failover;
  const written = writtenPolicies(state.config).get(cluster);
  const hasNoLimit = stored.maxBackupBytes === UNSET_BACKUP_BYTES && written?.hasBackupSize !== true;
  const policy = hasNoLimit ? withDefaultBackupSize(stored) : stored;
  return stored.presumeDeadAfterMs === undefined && written?.presumption !== undefined
    ? { ...policy, ...written.presumption }
    : policy;
}

const withDefaultBackupSize = memoizeByObject((policy: FailoverPolicy): FailoverPolicy => ({
  ...policy,
  maxBackupBytes: CONFIG_DEFAULTS.failover.maxBackupBytes,
}));

type Written = {
  readonly hasBackupSize: boolean;
  readonly presumption: ReturnType<typeof writtenPresumption>;
};

/** Only the stored YAML shows whether the operator has set such a key. */
const writtenPolicies = memoizeByObject(({ yaml }: StateView["config"]): ReadonlyMap<string, Written> => {
  if (!/max_backup_size|presume_dead_after/.test(yaml)) return new Map();
  const { data } = preprocess(objectOf(toData(parseYaml(yaml))), new Set());
  return new Map(
    Object.entries(objectOf(data["clusters"])).map(([name, cluster]) => {
      const keys = objectOf(objectOf(cluster)["failover_policy"]);
      const hasBackupSize = keys["max_backup_size"] !== undefined;
      return [name, { hasBackupSize, presumption: writtenPresumption(keys["presume_dead_after"]) }];
    }),
  );
});

/** A value that does not parse has a variable, and may have been the former default. */
function writtenPresumption(value: unknown): Pick<FailoverPolicy, "presumeDeadAfterMs"> | undefined {
  return value === undefined
    ? undefined
    : { presumeDeadAfterMs: presumption.safeParse(value).data ?? 30_000 };
}

/**
 * The IP address that replaces the node's host name with `connect_by: ip`. DNS may return a replaced pod's old address,
 * but its agent knows the new one. Undefined if the node is reached at its configured address.
 */
export function routedIpOf({ connectBy }: FailoverPolicy, { ip }: NodeRecord): string | undefined {
  return connectBy === "ip" && ip !== undefined && !isLoopbackHost(ip) ? ip : undefined;
}

/** The IP address and port of each node that has a `routedIpOf`, by its configured address. */
export function ipRoutesOf(
  policy: FailoverPolicy,
  nodes: readonly NodeRecord[],
): Readonly<Record<string, string>> {
  const routed = nodes.filter(
    (node) => routedIpOf(policy, node) !== undefined && parseAddress(node.addr).kind === "tcp",
  );
  return Object.fromEntries(routed.map((node) => [node.addr, numericAddrOf(node)]));
}
