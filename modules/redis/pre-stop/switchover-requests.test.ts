import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { SwitchoverResultSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { SwitchoverRequests } from "./switchover-requests.js";

test("a confirmed switchover names the new primary", () => {
  const node = { cluster: "db", addr: "10.0.0.1:6379" };
  const responses: unknown[] = [];
  const requests = new SwitchoverRequests({ set: () => undefined });

  requests.request(node, (response) => void responses.push(response));
  requests.onResult(create(SwitchoverResultSchema, { node, outcome: "done", primary: "10.0.0.2:6379" }));

  assert.deepEqual(responses, [{ outcome: "done", primary: "10.0.0.2:6379" }]);
});

test("concurrent switchover requests share one message, and an unknown outcome refuses each once", () => {
  const node = { cluster: "db", addr: "10.0.0.1:6379" };
  const outcomes: string[] = [];
  let sent = 0;
  const requests = new SwitchoverRequests({ set: () => void sent++ });
  const request = (): void => requests.request(node, ({ outcome }) => void outcomes.push(outcome));

  request();
  request();
  requests.onResult(create(SwitchoverResultSchema, { node, outcome: "postponed" }));
  request();
  requests.onResult(create(SwitchoverResultSchema, { node, outcome: "done" }));

  assert.deepEqual([sent, outcomes], [2, ["refused", "refused", "done"]]);
});
