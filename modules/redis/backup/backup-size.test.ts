import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import { failoverPolicyOf } from "../../../coordinator/state/failover/policy.js";

function limitWith(settings: string): number {
  const yaml = `clusters: {cache: {type: redis, ${settings}}}`;
  const value = parseConfigText(yaml, "test.yaml", {}).replicated;
  return failoverPolicyOf({ config: { value, yaml } }, "cache").maxBackupBytes;
}

test("the size of a backup is left to the free disk space, unless max_backup_size is set", () => {
  assert.equal(limitWith(""), 2 ** 40);
  assert.equal(limitWith("failover_policy: {down_after: 3s}"), 2 ** 40);
  assert.equal(limitWith("failover_policy: {max_backup_size: 2GiB}"), 2 ** 31);
  assert.equal(limitWith("failover_policy: {max_backup_size: 1GiB}"), 2 ** 30 - 1);
});

test("a limit of 1 GiB that an older version stored like the default stays, in the clusters that set it", () => {
  const textWith = (setting: string): string => `
x-policy: &policy {backups: 2, ${setting}}
top: {type: redis, failover_policy: {${setting}}}
clusters:
  merged: {type: redis, failover_policy: {<<: *policy}}
  unset: {type: redis, failover_policy: {backups: 2}}
  empty: {type: redis, failover_policy: {backups: 2, max_backup_size: null}}
`;
  const value = parseConfigText(textWith(""), "test.yaml", {}).replicated;
  const config = { value, yaml: textWith("max_backup_size: 1GiB") };

  const limits = ["top", "merged", "unset", "empty"].map(
    (name) => failoverPolicyOf({ config }, name).maxBackupBytes,
  );

  assert.deepEqual(limits, [2 ** 30, 2 ** 30, 2 ** 40, 2 ** 40]);
});

test("a presume_dead_after of 30 s that an older version stored like the default stays", () => {
  const textWith = (setting: string): string =>
    `clusters: {cache: {type: redis, failover_policy: {${setting}}}}`;
  const value = parseConfigText(textWith(""), "test.yaml", {}).replicated;

  for (const written of ["30s", '"${WAIT}"']) {
    const yaml = textWith(`presume_dead_after: ${written}`);
    assert.equal(failoverPolicyOf({ config: { value, yaml } }, "cache").presumeDeadAfterMs, 30_000);
  }
});
