import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { loadConfig } from "./load.js";

const SAMPLE = readFileSync(new URL("../../examples/clusterduck.yaml", import.meta.url), "utf8");

function clusterNames(text: string): readonly string[] {
  const { replicated } = loadConfig({ text, fileName: "/etc/clusterduck/clusterduck.yaml", env: {} });
  return Object.keys(replicated.clusters).sort();
}

test("the sample configuration is valid, also with its optional sections enabled", () => {
  assert.deepEqual(clusterNames(SAMPLE), ["web"]);
  assert.deepEqual(clusterNames(SAMPLE.replaceAll(/^( *)#(?=\w| {2})/gm, "$1")), ["cache", "web"]);
});
