import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../../common/config/load.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import { aState } from "../../../../test/support/decision-fixtures.js";
import { aServer } from "../../../../test/support/failover-views.js";
import { dropLateClients } from "./late-clients.js";

const YAML = `
clusters: {cache: {type: redis}, other: {type: redis}}
balancers: {edge: {type: envoy, clusters: [cache], frontends: {cache: {bind: 6380}}}}`;

async function isDropped(cluster: string, role: ServerStatus["role"], runId: string): Promise<boolean> {
  let hasDropped = false;
  const driver = {
    status: async () => ({ ...(aServer("a:1", { role }).status ?? assert.fail()), runId }),
    dropClients: async () => void (hasDropped = true),
  };
  const config = { ...aState([], []).config, value: parseConfigText(YAML, "test.yaml", {}).replicated };
  const clock = { sleep: async () => undefined };
  const options = { replica: { state: { config } }, clock, signal: new AbortController().signal };
  await dropLateClients(driver, { cluster, runId: "old" }, options);
  return hasDropped;
}

test("clients are closed again only behind Envoy, and only while the same process is still demoted", async () => {
  assert.equal(await isDropped("cache", "replica", "old"), true);
  assert.equal(await isDropped("other", "replica", "old"), false);
  assert.equal(await isDropped("cache", "primary", "old"), false);
  assert.equal(await isDropped("cache", "replica", "new"), false);
});
