import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";

import { GetStatusResponseSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliSession } from "../client/session.js";
import { SILENT_IO } from "../io.js";
import { reportEndpoints } from "./client-endpoints.js";
import { VERIFIABLE_LEVEL } from "./steps.js";

test("a missing endpoint is only a warning if every adopted cluster has a load balancer", () => {
  let err = "";
  const session = { io: { ...SILENT_IO, err: (text): void => void (err += text) } } as CliSession;
  const status = create(GetStatusResponseSchema, {
    featureLevel: VERIFIABLE_LEVEL,
    clusters: [{ name: "routed", balancers: ["edge"] }, { name: "direct" }],
  });

  assert.deepEqual(reportEndpoints(session, status, ["routed"], []), []);
  assert.match(err, /^warning: no coordinator or agent serves Sentinel clients/);
  for (const other of ["direct", "new"])
    assert.equal(reportEndpoints(session, status, ["routed", other], []).length, 1);
});
