import assert from "node:assert/strict";
import { test } from "node:test";

import type { NodeJson } from "../../live/model.js";
import { nodeHeadline } from "./text.js";

const at = (time: string): string => new Date(`2026-03-05T${time}`).toISOString();
const NODE = { addr: "db:1", state: "healthy", since: at("03:00:00"), overlay: "", overlayUntil: null };
const headline = (fields: Partial<NodeJson>): string =>
  nodeHeadline({ ...NODE, ...fields } as NodeJson, Date.parse(at("03:10:00")));

test("the headline says when a state began, and when an override or flap damping ends", () => {
  assert.equal(headline({}), "db:1 is healthy (since 03:00:00).");
  assert.equal(
    headline({ overlay: "drain", overlayUntil: at("04:00:00") }),
    "db:1 is being drained, until 04:00:00.",
  );
  assert.equal(
    headline({ rotationRule: "damping", rotationUntil: at("03:13:00") }),
    "db:1 is healthy, but flap damping keeps it out of rotation until 03:13:00.",
  );
});
