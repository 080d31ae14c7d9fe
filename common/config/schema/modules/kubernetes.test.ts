import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../load.js";

test("mistakes in coordinator.kubernetes are refused", () => {
  for (const [keys, expected] of [
    ["namespace: ../other", /not a valid Kubernetes name/],
    ["server: http://api.test", /expected an https URL/],
    ["clusters: {cache: {primary_service: s}}", /stateful_set/],
    ["clusters: {cahce: {stateful_set: r}}", /cahce.*cache/s],
    ["clusters: {web: {stateful_set: r}}", /only to clusters of type redis/],
    [
      "clusters: {cache: {stateful_set: r, primary_service: s, replica_service: s}}",
      /already the primary_service/,
    ],
  ] as const) {
    const yaml = `clusters: {cache: {type: redis}, web: {type: http}}\ncoordinator: {kubernetes: {${keys}}}`;
    assert.throws(() => parseConfigText(yaml, "test.yaml", {}), expected, keys);
  }
});
