import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "./load.js";

test("the alias clusterduck-redis supports automatic failover and frontends with a role", () => {
  const text = `
clusters:
  cache: {type: clusterduck-redis, nodes: [h:1, h:2], failover: auto, health_checks: [{type: info}]}
balancers:
  edge: {type: envoy, clusters: [cache], frontends: {cache: {bind: 6380, role: primary}}}`;

  const { clusters, balancers } = parseConfigText(text, "a.yaml", {}).replicated;

  assert.equal(clusters["cache"]?.failover, "auto");
  assert.equal(balancers["edge"]?.frontends["cache"]?.role, "primary");
});
