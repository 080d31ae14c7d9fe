import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import { failoverPolicyOf } from "../../../coordinator/state/failover/primary.js";

function limitWith(settings: string): number {
  const value = parseConfigText(`clusters: {cache: {type: redis, ${settings}}}`, "test.yaml", {}).replicated;
  return failoverPolicyOf({ config: { value } }, "cache").maxBackupBytes;
}

test("the size of a backup is left to the free disk space, unless max_backup_size is set", () => {
  assert.equal(limitWith(""), 2 ** 40);
  assert.equal(limitWith("failover_policy: {down_after: 3s}"), 2 ** 40);
  assert.equal(limitWith("failover_policy: {max_backup_size: 2GiB}"), 2 ** 31);
  assert.equal(limitWith("failover_policy: {max_backup_size: 1GiB}"), 2 ** 30 - 1);
});
