import assert from "node:assert/strict";
import { test } from "node:test";

import { rotationSentence } from "./explain.js";

test("no traffic goes to a node only once every proxy has taken that", () => {
  const node = { rotation: "out", overlay: "", rotationReason: "", routedRole: "" };

  assert.equal(rotationSentence(node, []), "Out of rotation: receives no traffic");
  assert.equal(
    rotationSentence(node, ["the proxy of edge"]),
    "Out of rotation, but the proxy of edge may still send requests to it",
  );
});
