/** The public interface of the last release still exists. See "Compatibility" in docs/ARCHITECTURE.md. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";

import { BASELINE, PROTO_BASELINE, ROOT, breakingChanges, extended, readBaseline } from "./baseline.js";
import { declaredInterface } from "./declared.js";
import { observedInterface } from "./observed.js";

test("the released interface is intact", async (t) => {
  const current = { ...(await declaredInterface()), ...(await observedInterface(t)) };

  const recorded = readdirSync(BASELINE).filter((name) => name.endsWith(".txt"));
  assert.deepEqual(recorded.map((name) => basename(name, ".txt")).sort(), Object.keys(current).sort());
  for (const [kind, entries] of Object.entries(current))
    await t.test(kind, () => assert.deepEqual(breakingChanges(readBaseline(kind), entries), []));
});

test("buf finds no breaking change in the protobuf definitions", () => {
  const buf = join(ROOT, "node_modules/.bin/buf");

  const { status, stdout, stderr } = spawnSync(buf, ["breaking", "--against", PROTO_BASELINE], {
    cwd: ROOT,
    encoding: "utf8",
  });

  assert.equal(status, 0, `${stdout}${stderr}`);
});

test("removals and new requirements are breaking; additions and dropped requirements are not", () => {
  const baseline = ["get", "get --all", "get requires ARG1"];

  assert.deepEqual(breakingChanges(baseline, ["get", "get --all", "put", "put requires ARG1"]), []);
  assert.deepEqual(breakingChanges(baseline, ["get", "get requires ARG1", "get requires ARG2"]), [
    "removed: get --all",
    "new: get requires ARG2",
  ]);
});

test("recording a release keeps every entry and only the release's requirements", () => {
  assert.deepEqual(extended(["get", "get requires ARG1"], ["put", "put requires ARG1"]), [
    "get",
    "put",
    "put requires ARG1",
  ]);
});
