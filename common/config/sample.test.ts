import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { parseConfigText } from "./load.js";

const SAMPLE = readFileSync(new URL("../../examples/clusterduck.yaml", import.meta.url), "utf8");

function clusterNames(text: string): readonly string[] {
  const { replicated } = parseConfigText(text, "/etc/clusterduck/clusterduck.yaml", {});
  return Object.keys(replicated.clusters).sort();
}

test("the sample configuration is valid, also with its optional sections enabled", () => {
  assert.deepEqual(clusterNames(SAMPLE), ["web"]);
  assert.deepEqual(clusterNames(SAMPLE.replaceAll(/^( *)#(?=\w| {2})/gm, "$1")), ["cache", "web"]);
});
