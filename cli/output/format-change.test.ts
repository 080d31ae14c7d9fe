import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";

import { ConfigChangeSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { formatChange } from "./format-change.js";

function shown(kind: string, path: string, before: string, after: string): string {
  return formatChange(create(ConfigChangeSchema, { kind, path, before, after }), { hasColours: false });
}

test("an added mapping is shown as YAML, with the sign on every line", () => {
  const trigger = JSON.stringify({ on: ["active"], throttle: "5s" });

  assert.equal(
    shown("add", "clusters.web.triggers.note", "", trigger),
    "+ clusters.web.triggers.note:\n+   on:\n+     - active\n+   throttle: 5s\n",
  );
});

test("a changed value stays on one line, and text stays as it is", () => {
  assert.equal(
    shown("change", "a.on", '["active"]', '["active","state"]'),
    "~ a.on: [active] → [active, state]\n",
  );
  assert.equal(shown("remove", "a.body", '{"ok": true}', ""), '- a.body: {"ok": true}\n');
  assert.equal(shown("add", "a.env", "", "{}"), "+ a.env: {}\n");
});

test("a new cluster is summarised by its nodes", () => {
  const cluster = JSON.stringify({ type: "tcp", nodes: { "a:1": {} } });

  assert.equal(shown("add", "clusters.web", "", cluster), "+ cluster web with 1 node: a:1\n");
});
