import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../load.js";

const parse = (frontends: string) =>
  parseConfigText(
    `clusters: {cache: {type: redis, nodes: [h:1]}, web: {type: http, nodes: [h:2]}}
balancers: {edge: {type: envoy, clusters: [cache, web], frontends: ${frontends}}}`,
    "a.yaml",
    {},
  );

test("a frontend can route to a cluster with a different name and select a role", () => {
  const { balancers } = parse("{reads: {bind: 6381, cluster: cache, role: replica}}").replicated;

  assert.deepEqual(balancers["edge"]?.frontends, {
    reads: { bind: [":6381"], options: [], cluster: "cache", role: "replica" },
  });
});

test("a frontend with an unknown cluster, an unsupported role or a misleading name is rejected", () => {
  const refusals: readonly (readonly [string, RegExp])[] = [
    ["{reads: {bind: 1}}", /"reads" is not one of this load balancer's clusters/],
    ["{reads: {bind: 1, cluster: cash}}", /cluster: "cash" is not one of this load balancer's clusters/],
    ["{web: {bind: 1, role: primary}}", /role: applies only to clusters of type redis/],
    ["{web: {bind: 1, cluster: cache}}", /has the name of one cluster but routes to "cache"/],
  ];
  for (const [frontends, expected] of refusals) assert.throws(() => parse(frontends), expected, frontends);
});
