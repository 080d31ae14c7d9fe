import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";

import { ProxyHealthSchema } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { proxyHealthsFromWire, proxyHealthToWire, proxyReportToWire } from "./proxy-health.js";

test("the counters per server reach a coordinator once, and never the API", () => {
  const server = {
    backend: "web",
    server: "a:1",
    sent: 9,
    balanced: 8,
    succeeded: 5,
    failed: 3,
    unreached: 1,
  };
  const requests = { epoch: "1", servers: [server] };
  const health = {
    problem: "",
    unanswered: [],
    silentSinceMs: null,
    traffic: null,
    connections: null,
    requests,
  };

  const first = create(ProxyHealthSchema, proxyReportToWire("edge", health, 0));
  const second = create(ProxyHealthSchema, proxyReportToWire("edge", health, 0, health));

  assert.deepEqual(second.requests?.servers, []);
  assert.deepEqual(proxyHealthsFromWire([second], 0, proxyHealthsFromWire([first], 0)).get("edge"), health);
  assert.equal(proxyHealthToWire("edge", health, 0).requests, undefined);
});
