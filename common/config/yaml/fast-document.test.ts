import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { isAlias, isCollection, isMap, isPair, isScalar } from "yaml";
import { longTest } from "../../../test/support/effort.js";
import { fc, runs } from "../../../test/support/properties.js";
import { CONFIG_LIMITS } from "../defaults.js";
import { parseConfigText } from "../load.js";
import { ConfigError } from "../problems/problem.js";
import { parseYaml } from "./document.js";
import { parseYamlFast } from "./fast-document.js";
import { checkYamlLimits, hasFewTokens } from "./limits.js";

const SAMPLE = readFileSync(new URL("../../../examples/clusterduck.yaml", import.meta.url), "utf8");
const COMMON = [
  'a:\n  b: 1.10\n  c:\n    - 0x1f\n    - { d: "e\\n", f: ~, g: True }\n',
  "a: &x\n  - b: c # note\n#  - old\n    d: 'it''s'\nf: *x\ng:\n",
  "---\na: |\n  x\n  y\nb: >-\n  z\n\n  w\nc: .inf\n",
  '{\n "a": [1, "b"],\n "c": {}\n}\n',
  'a:\r\n- "x\r\n  y"\r\n- p\r\n  q\r\nb: [\r\n  1,\r\n ]\r\n',
  "a:\n  - |+\n    x\n\n  - k: >\n      z\n",
];

/** What `YamlSource` reads from a node. */
function outline(node: unknown): unknown {
  if (isPair(node)) return [outline(node.key), outline(node.value)];
  if (isAlias(node)) return `*${node.source}`;
  if (isCollection(node)) return [isMap(node), node.anchor, node.items.map(outline)];
  if (!isScalar(node)) return [null, "", true, undefined];
  return [node.source === "<<" ? "<<" : node.value, node.source, node.type === "PLAIN", node.anchor];
}

function assertSameOrDeclined(text: string): void {
  const fast = parseYamlFast(text);
  if (fast === null) return;
  const exact = parseYaml(text);
  assert.deepEqual([...exact.errors, ...exact.warnings], [], JSON.stringify(text));
  assert.deepEqual(outline(fast.contents), outline(exact.contents), JSON.stringify(text));
}

function outcomeOf(text: string) {
  try {
    return parseConfigText(text, "/a.yaml", { WEIGHT: "7", DB_PASSWORD: "s3cr3t-value" });
  } catch (thrown) {
    assert.ok(thrown instanceof ConfigError);
    return thrown.problems;
  }
}

test("the fast parser reads common YAML as the exact one does", () => {
  for (const text of [SAMPLE, ...COMMON]) {
    assert.notEqual(parseYamlFast(text), null, text);
    assertSameOrDeclined(text);
  }
});

test("the fast parser declines what the two libraries read differently", () => {
  for (const text of [
    "a: p\r q\n",
    "a: |\n  x\n \t\nb: 1\n",
    "a:\n: - b\n",
    "a: &x: 1\n",
    "a: [&x[1]]\n",
    "- b: c # d\n  []: e\n",
    "...\na: 1\n",
    "a: 1\n---\nb: 1\n",
    "a:\n#c\n  y\nb: 1\n",
    'a: "b\\\n\n  c"\n',
    "a: |2\n   \nb: 1\n",
    "a: |+\n  \n ",
    "a: |2\n    x\n   \nb: 1\n",
    "a: !!str 1\n",
    "%YAML 1.1\n---\na: yes\n",
    `${"k".repeat(1_100)}: 1\n`,
  ])
    assert.equal(parseYamlFast(text), null, text);
});

test("the parsers agree on damaged texts", () => {
  const piece = fc.constantFrom(
    ..." \n\t\r:-?#&*|>'\",[]{}%\\2a".split(""),
    "",
    "\n  ",
    ": ",
    "- ",
    "&y ",
    "<<",
  );
  const edits = fc.array(fc.tuple(fc.nat(70), fc.nat(2), piece), { minLength: 1, maxLength: 3 });
  const property = fc.property(fc.constantFrom(...COMMON), edits, (original, list) =>
    assertSameOrDeclined(
      list.reduce((text, [at, cut, added]) => text.slice(0, at) + added + text.slice(at + cut), original),
    ),
  );
  fc.assert(property, runs(2_000));
});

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
  assert.ok(hasFewTokens(start));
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
