import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";

import {
  CompareConfigsRequestSchema,
  RunTriggerRequestSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { subjectOf } from "./guard.js";

test("a request that is refused has its line in the trail, also where it names a number", () => {
  assert.deepEqual(subjectOf(create(CompareConfigsRequestSchema, { to: 10n ** 18n })), [
    `1${"0".repeat(18)}`,
  ]);
});

test("the audit record of a trigger's test names the trigger", () => {
  assert.deepEqual(subjectOf(create(RunTriggerRequestSchema, { cluster: "web", trigger: "page" })), [
    "web/page",
  ]);
});
