/** A cluster's failover policy. Older versions store a key that has its former default like one that is not set. */
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import { UNSET_BACKUP_BYTES } from "../../../common/config/schema/modules/backup-size.js";
import { presumption } from "../../../common/config/schema/modules/failover-policy.js";
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { parseYaml, toData } from "../../../common/config/yaml/document.js";
import { objectOf, preprocess } from "../../../common/config/yaml/preprocess.js";
import { memoizeByObject } from "../../../common/memoize.js";
import type { StateView } from "../model.js";

export function failoverPolicyOf({ config }: Pick<StateView, "config">, cluster: string): FailoverPolicy {
  return policiesOf(config).get(cluster) ?? CONFIG_DEFAULTS.failover;
}

/** Only the stored YAML shows whether the operator has set such a key. */
const policiesOf = memoizeByObject(
  ({ value, yaml }: StateView["config"]): ReadonlyMap<string, FailoverPolicy> => {
    const hasKeys = /max_backup_size|presume_dead_after/.test(yaml);
    const written = hasKeys
      ? objectOf(preprocess(objectOf(toData(parseYaml(yaml))), new Set()).data["clusters"])
      : {};
    const policies = new Map<string, FailoverPolicy>();
    for (const { name, failoverPolicy: stored } of Object.values(value.clusters)) {
      if (stored === undefined) continue;
      const keys = objectOf(objectOf(written[name])["failover_policy"]);
      const hasNoLimit =
        stored.maxBackupBytes === UNSET_BACKUP_BYTES && keys["max_backup_size"] === undefined;
      policies.set(name, {
        ...stored,
        ...(hasNoLimit && { maxBackupBytes: CONFIG_DEFAULTS.failover.maxBackupBytes }),
        ...(stored.presumeDeadAfterMs === undefined && writtenPresumption(keys["presume_dead_after"])),
      });
    }
    return policies;
  },
);

/** A value that does not parse has a variable, and may have been the former default. */
function writtenPresumption(value: unknown): Pick<FailoverPolicy, "presumeDeadAfterMs"> | undefined {
  return value === undefined
    ? undefined
    : { presumeDeadAfterMs: presumption.safeParse(value).data ?? 30_000 };
}
