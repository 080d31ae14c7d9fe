import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";

import {
  CompareConfigsRequestSchema,
  RunTriggerRequestSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { auditSubjectOf } from "./guard.js";

test("a numeric request field can be the subject of an audit record", () => {
  assert.deepEqual(auditSubjectOf(create(CompareConfigsRequestSchema, { to: 10n ** 18n })), [
    `1${"0".repeat(18)}`,
  ]);
});

test("the audit record of a trigger's test names the trigger", () => {
  assert.deepEqual(auditSubjectOf(create(RunTriggerRequestSchema, { cluster: "web", trigger: "page" })), [
    "web/page",
  ]);
});
