import assert from "node:assert/strict";
import { test } from "node:test";

import { create } from "@bufbuild/protobuf";

import {
  CheckFailoverResponseSchema,
  CheckStatusSchema,
  CoordinatorSchema,
} from "../../proto/gen/clusterduck/v1/control_pb.js";
import { Outcome } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { COORDINATOR_LIST } from "../commands/coordinators.js";
import { SILENT_IO } from "../io.js";
import { CHECK_LIST } from "./listings.js";
import { printReadiness } from "./print-readiness.js";
import { shownColumns } from "./print.js";

test("a check that only fails has no latency", () => {
  const column = shownColumns({ io: SILENT_IO, format: "table" }, CHECK_LIST).find(
    ({ header }) => header === "LATENCY",
  );
  const latencyOf = (outcome: Outcome) =>
    column?.value(create(CheckStatusSchema, { observers: [{ outcome, latencyMs: 2 }] }));

  assert.deepEqual([latencyOf(Outcome.FAILED), latencyOf(Outcome.PASSED)], ["-", "2.0ms"]);
});

test("a log index that the leader does not know is not shown as 0", () => {
  const column = shownColumns({ io: SILENT_IO, format: "table" }, COORDINATOR_LIST).find(
    ({ header }) => header === "LOG-INDEX",
  );
  const indexOf = (matchIndex: bigint) => column?.value(create(CoordinatorSchema, { matchIndex }));

  assert.deepEqual([indexOf(0n), indexOf(7n)], ["-", "7"]);
});

test("the failover checklist of an HTTP cluster says only that Redis is required", () => {
  const message = "The cluster has type http: only Redis clusters fail over";
  const items = [{ check: "mode", result: "failed", message }];
  let out = "";

  printReadiness(
    { ...SILENT_IO, out: (text) => void (out += text) },
    "table",
    create(CheckFailoverResponseSchema, { cluster: "web", mode: "manual", items }),
  );

  assert.equal(out, `web: ${message}.\n`);
});
