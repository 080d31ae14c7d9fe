import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { longTest } from "../../../test/support/effort.js";
import { CONFIG_LIMITS } from "../defaults.js";
import { parseConfigText } from "../load.js";
import { ConfigError } from "../problems/problem.js";
import { checkYamlLimits } from "./limits.js";

const SAMPLE = readFileSync(new URL("../../../examples/clusterduck.yaml", import.meta.url), "utf8");

function outcomeOf(text: string) {
  try {
    return parseConfigText(text, "/a.yaml", { WEIGHT: "7", DB_PASSWORD: "s3cr3t-value" });
  } catch (thrown) {
    assert.ok(thrown instanceof ConfigError);
    return thrown.problems;
  }
}

test("a long text has the same result, warnings and problems as a short one", () => {
  const web = (node: string) =>
    `x-n: &n { weight: 2, rack: 01 }\nclusters:\n  web:\n    type: http\n    nodes:\n      - ${node}\n`;
  const texts = [
    SAMPLE,
    web("{ <<: *n, addr: a:80, weight: 3, comment: }"),
    web("addr: a:80\n        weight: ${WEIGHT}\n        login: ${DB_PASSWORD}"),
    web('{ addr: a:80, "wieght": 1 }\n    health_checks: [{ type: http, every: "500" }]'),
    web("{ addr: a:80, addr: b:80, __proto__: 1 }"),
    web("{ addr: a:80, weight: heavy, password: a,b }"),
    web("*unknown"),
    web("&self [*self]"),
    web("a: b: c"),
  ];
  for (const text of texts) assert.deepEqual(outcomeOf(`${text}# ${"x".repeat(200_000)}\n`), outcomeOf(text));
});

longTest("the limits hold for a long text that is otherwise valid", () => {
  const { tokens, entries, valueLength } = CONFIG_LIMITS;
  const start = `# ${"x".repeat(200_000)}\nx-a:`;
  for (const rest of [
    "\n".repeat(tokens),
    ` [${"1,".repeat(entries)}]`,
    ` "${"a".repeat(valueLength)}"`,
    ` 1 #${"a".repeat(valueLength)}\n`,
    ` ${"[".repeat(100)}${"]".repeat(100)}`,
  ]) {
    const { message } = checkYamlLimits(start + rest) ?? assert.fail("within the limits");
    assert.throws(
      () => parseConfigText(start + rest, "a.yaml", {}),
      (error: Error) => error.message.includes(message),
    );
  }
});
