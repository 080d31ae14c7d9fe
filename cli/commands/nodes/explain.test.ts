import assert from "node:assert/strict";
import { test } from "node:test";

import { create } from "@bufbuild/protobuf";

import { ExplainResponseSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { BallotEvidenceSchema, NodeState, Outcome } from "../../../proto/gen/clusterduck/v1/model_pb.js";
import { SILENT_IO } from "../../io.js";
import { evidenceLines, formatExplanation, rotationSentence } from "./explain.js";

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

test("the explanation names the node's role, also in the decision that changed it", () => {
  const state = NodeState.HEALTHY;
  const explain = (role: string): string =>
    formatExplanation(
      create(ExplainResponseSchema, {
        node: { cluster: "db", addr: "10.0.0.1:5432", state, rotation: "in", role },
        cuts: [{ transitions: [{ from: state, to: state, cause: "passed", role }] }],
      }),
      SILENT_IO,
    );

  assert.match(explain("primary"), /^ {2}Role: primary$[^]*: still healthy as primary, passed$/m);
  assert.doesNotMatch(explain(""), /Role| as /);
});
