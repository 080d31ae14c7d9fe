import assert from "node:assert/strict";
import { test } from "node:test";

import { create } from "@bufbuild/protobuf";

import { BallotEvidenceSchema, Outcome } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { SILENT_IO } from "../io.js";
import { evidenceLines, rotationSentence } from "./explain.js";

test("a node is described as receiving no traffic only after every proxy has applied the change", () => {
  const node = { rotation: "out", overlay: "", rotationReason: "", routedRole: "" };

  assert.equal(rotationSentence(node, []), "Out of rotation: receives no traffic");
  assert.equal(
    rotationSentence(node, ["the proxy of edge"]),
    "Out of rotation, but the proxy of edge may still send requests to it",
  );
});

test("an inconclusive result has no threshold, and an observer is named with its kind", () => {
  const evidence = ["coordinator:vm", "vm"].map((observer) =>
    create(BallotEvidenceSchema, {
      observer,
      check: "info",
      outcome: Outcome.INCONCLUSIVE,
      reason: "auth",
      threshold: 3,
    }),
  );

  assert.deepEqual(evidenceLines(evidence, SILENT_IO), [
    "  coordinator vm: info inconclusive, 0 ms ago (auth)",
    "  agent vm: info inconclusive, 0 ms ago (auth)",
  ]);
});
