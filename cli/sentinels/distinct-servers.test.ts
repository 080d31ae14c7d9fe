import assert from "node:assert/strict";
import { test } from "node:test";

import { distinctServers } from "./distinct-servers.js";

const listed = (addr: string, runId: string, isDown = false) => ({ addr, runId, isDown });
const [IP, NAME] = ["10.0.0.1:6379", "one:6379"];

test("one address per run ID is kept: the configured one, one that responds, or the name", () => {
  const both = [listed(IP, "a"), listed("two:6379", "b"), listed(NAME, ""), listed(NAME, "a")];

  assert.deepEqual(
    distinctServers(both, () => false),
    { nodes: [NAME, "two:6379"], duplicates: new Map([[IP, NAME]]) },
  );
  assert.deepEqual(distinctServers(both, (addr) => addr === IP).nodes, [IP, "two:6379"]);
  assert.deepEqual(distinctServers([listed(NAME, "a", true), listed(IP, "a")], () => false).nodes, [IP]);
});

test("servers without a run ID are never merged", () => {
  assert.deepEqual(distinctServers([listed(IP, ""), listed(NAME, "")], () => false).nodes, [IP, NAME]);
});
