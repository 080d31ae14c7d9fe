import assert from "node:assert/strict";
import { test } from "node:test";
import { longTest } from "../../../test/support/effort.js";
import { CONFIG_LIMITS } from "../defaults.js";
import { parseConfigText } from "../load.js";
import { ConfigError } from "./problem.js";
import { decodeConfig, readConfigText } from "../files/read-file.js";
import { checkYamlLimits } from "../yaml/limits.js";

function errorOf(text: string, env: Readonly<Record<string, string>> = {}): ConfigError {
  try {
    parseConfigText(text, "a.yaml", env);
  } catch (thrown) {
    if (thrown instanceof ConfigError) return thrown;
    throw thrown;
  }
  throw new Error(`The configuration was accepted: ${text}`);
}

const inCluster = (lines: string): string =>
  `clusters:\n  a:\n    type: redis\n${lines.replaceAll(/^/gm, "    ")}\n`;
const inCheck = (type: string, lines: string): string =>
  inCluster(`health_checks:\n  - type: ${type}\n${lines.replaceAll(/^/gm, "    ")}`);

test("no error contains a secret", () => {
  const texts = [
    ...[
      "redis://:s3cr3t@h:1",
      "redis://u:a/b@s3cr3t@h",
      "u:s3cr3t@h:1",
      "redis://h?password=s3cr3t",
      "h:1,password=s3cr3t",
    ].map((address) => inCluster(`nodes:\n  - ${address}`)),
    inCluster("nodes:\n  - ${REDIS_URL}"),
    inCluster("nodes:\n  redis://:s3cr3t@h:1: {}"),
    inCluster(`nodes: redis://:s3cr3t${"x".repeat(80)}@h:1`),
    inCluster("redis://:s3cr3t@h: 1"),
    ...[
      "*s3cr3t",
      "!s3cr3t",
      "|s3cr3t",
      ">s3cr3t",
      "@s3cr3t",
      "%s3cr3t",
      '"s3cr3t',
      '"s3cr3t\\q"',
      "'a's3cr3t'",
      "{s3cr3t}",
      "]s3cr3t",
      "a\n  s3cr3t: b",
    ].map((value) => inCheck("basic", `password: ${value}`)),
    inCheck("basic", "password:\n  - old\n  - 'a's3cr3t"),
    inCheck("basic", "password s3cr3t\nfall: 1"),
    inCheck("basic", "pass: s3cr3t"),
    inCheck("basic", "timeout: ${DB_PASSWORD}"),
    inCheck("basic", "commands:\n  - AUTH s3cr3t"),
    inCheck("basic", "commands:\n  - - AUTH\n    - s3cr3t"),
    inCluster("health_checks: [{type: basic, password: a,s3cr3t}]"),
    inCluster("health_checks: [{type: basic, password:s3cr3t}]"),
    inCheck("http", "headers:\n  A: b\n  B: c\n  X-Own: s3cr3t: x"),
    inCheck("http", "headers:\n  X-Own: s3cr3t\n X-Next: b"),
    inCheck("http", "headers:\n  X Own: s3cr3t"),
    inCheck("http", "headers:\n  X-Own: a\n  X-Own: s3cr3t"),
    inCheck("http", "headers: X-Own=s3cr3t"),
    inCheck("http", "headers:\n  - X-Own: s3cr3t"),
    inCheck("http", "header: {X-Own: s3cr3t}"),
    inCheck("http", "url: https://u:s3cr3t@h/"),
    inCheck("http", "url: health?token=s3cr3t"),
    inCheck("grpc", "metadata:\n  Own: s3cr3t"),
    inCluster("health_checks: [{type: http, headers: {\n  X-Own: s3cr3t}, fall: 0}]"),
    `x-a: [&p s3cr3t, &f 0]\n${inCheck("basic", "password: *p\nfall: *f")}`,
    "x-a: &p s3cr3t: x",
    "x-a: &h\n  X-Own: *s3cr3t",
    "x-a: &h\n  A: b\nX-Own: s3cr3t",
    inCheck("basic", "# password: >-\n  s3cr3t\nfall: 1"),
    inCheck("http", "basic_auth:\n  username: u\n  apssword: s3cr3t"),
    ...[
      "type: shell\n    commands: a\n    env:\n      A: b\n    OWN: s3cr3t",
      "type: shell\n    commands:\n      - redis-cli -a s3cr3t ping:",
      "type: webhook\n    url: https://h\n    secret:\n  - s3cr3t",
    ].map((action) => inCluster(`triggers:\n- on: active\n  do:\n  - ${action}`)),
    "notifications:\n  p:\n    via: pagerduty\n    routing_ke: s3cr3t",
    "notifications:\n  chat:\n    via: slack\n    url https://h/s3cr3t\n    retries: 1",
    "agent: {commands: {c: {command: a, env: {A=s3cr3t}}}}",
    "agent: {coordinators: ['https://u:s3cr3t@h:1']}",
    "notifications:\n  m: {via: mail, server: 'smtp://u:s3cr3t@h', from: a@b, to: a@b}",
    "notifications:\n  chat:\n    via: slack\n    url: https://h/s3cr3t: x",
    "coordinator:\n  tls:\n    key: |\n      -----BEGIN PRIVATE KEY-----\n     s3cr3t\n",
    `${inCluster("")}balancers:\n  b: {type: envoy, clusters: a, options: stats auth admin:s3cr3t}`,
  ];

  const leaks = texts.flatMap((text) => {
    const { message, problems } = errorOf(text, { REDIS_URL: "redis://:s3cr3t@h:1", DB_PASSWORD: "s3cr3t" });
    return (message + JSON.stringify(problems)).includes("s3cr3t") ? [message] : [];
  });

  assert.deepEqual(leaks, []);
});

test("the parser's debugging variables do not print the file", (context) => {
  const log = context.mock.method(console, "log", () => {});
  process.env["LOG_TOKENS"] = "1";
  context.after(() => delete process.env["LOG_TOKENS"]);

  parseConfigText(inCheck("basic", "password: s3cr3t"), "a.yaml", {});

  assert.equal(log.mock.callCount(), 0);
  assert.equal(process.env["LOG_TOKENS"], "1");
});

test("common mistakes get advice that works", () => {
  const cases: readonly (readonly [string, RegExp])[] = [
    [inCluster("nodes: [redis://h:7000/0]"), /write h:7000$/m],
    [inCluster("nodes: [https://h/health]"), /write h:443$/m],
    [
      inCluster("nodes: ['redis://:pw@h']"),
      /"redis:\/\/\*\*\*@h".*write h:6379, and set username and password/,
    ],
    [inCluster("nodes:\n  - addr: [::1]:80"), /in quotes: "\[::1\]:80"/],
    [inCluster("nodes:\n  - [fe80::1%eth0]:80"), /in quotes: "\[fe80::1%eth0\]:80"/],
    [inCluster("nodes: [[2001:db8::1]:80]"), /in quotes: "\[2001:db8::1\]:80"/],
    [inCluster("nodes: [${HOST}:80]"), /variable in quotes/],
    ["clusters:\n  a:\n\u00a0 \u00a0 type: tcp\n    nodes: []\n", /no-break space \(U\+00A0\)/],
    ["agent:\n\u00a0\u00a0zone: a\n", /no-break space/],
    ["agent:\n  zone:\u00a0a\n", /no-break space/],
    ["agent:\n  \u200bzone: a\n", /zero-width space/],
    ["```yaml\nagent: {}\n```\n", /Markdown code fence/],
  ];
  for (const [text, advice] of cases) assert.match(errorOf(text).message, advice);
});

longTest("a text beyond a limit is refused before it is parsed", () => {
  const { tokens, entries, valueLength } = CONFIG_LIMITS;
  const cases: readonly (readonly [string, RegExp])[] = [
    ["\n".repeat(tokens + 1), /more than 1000000 YAML tokens/],
    [`- |\n a${"\n".repeat(tokens / 2)} a\n`.repeat(2), /more than 1000000 YAML tokens/],
    [`a: [${",".repeat(entries)}]`, /more than 100000 entries/],
    [`a:\n${"-\n".repeat(entries + 1)}`, /more than 100000 entries/],
    [`a: "${"a".repeat(valueLength)}"`, /a value or comment with more than/],
    ["? ".repeat(101), /nested more than 100 levels/],
    [
      Array.from({ length: 101 }, (_, depth) => `${" ".repeat(depth)}a:\n`).join(""),
      /nested more than 100 levels/,
    ],
  ];
  for (const [text, message] of cases) assert.match(errorOf(text).message, message);
});

test("brackets in text, and sibling keys of any length, do not count as nesting", () => {
  const siblings = Array.from(
    { length: 200 },
    (_, index) => `${"k".repeat(index + 1)}:\n- a: |\n    [\n  b: "["\n`,
  );

  assert.equal(checkYamlLimits(siblings.join("")), null);
});

test("aliases and variables cannot multiply a long value without limit", () => {
  const long = "a".repeat(1_000_000);

  assert.match(
    errorOf(`x-a: &a ${long}\nx-b: [${"*a,".repeat(40)}]`).message,
    /expand to more than \d+ characters/,
  );
  assert.match(
    errorOf(`x-b: [${'"${A}",'.repeat(40)}]`, { A: long }).message,
    /expand to more than \d+ characters/,
  );
});

longTest("validation stops at the first problems of a file that is full of them", () => {
  const { problems, message } = errorOf(inCluster(`nodes:\n${"  - bad\n".repeat(6_000)}`));

  assert.equal(problems.length, CONFIG_LIMITS.problems);
  assert.equal(problems.at(-1)?.path, `clusters.a.nodes[${CONFIG_LIMITS.problems - 1}]`);
  assert.match(message, /at least 250 problems/);
});

test("a file without a size is read only up to the limit", () => {
  assert.throws(() => readConfigText("/dev/zero"), {
    code: "CONFIG_UNREADABLE",
    message: /the limit is 16 MiB/,
  });
});

test("UTF-16 and UTF-32 are read in either byte order, with or without a byte order mark", () => {
  const text = "a: Größe 🦆\r\n".repeat(1_000);
  for (const marked of [text, `\ufeff${text}`]) {
    const utf16 = (): Buffer => Buffer.from(marked, "utf16le");
    const utf32 = (): Buffer =>
      Buffer.from(Uint32Array.from(marked, (each) => each.codePointAt(0) ?? 0).buffer);

    for (const bytes of [Buffer.from(marked), utf16(), utf16().swap16(), utf32(), utf32().swap32()])
      assert.equal(decodeConfig(bytes, "a.yaml"), text);
  }
  assert.throws(() => decodeConfig(Buffer.from([0xff, 0xfe, 0x61]), "a.yaml"), /starts like UTF-16LE/);
});

test("Latin-1 is accepted in comments, and refused in values with its line", () => {
  assert.match(decodeConfig(Buffer.from("# Größe\na: b\n", "latin1"), "a.yaml"), /a: b/);
  assert.throws(() => decodeConfig(Buffer.from("a: b\nc: Größe\n", "latin1"), "a.yaml"), {
    message: /not UTF-8 text \(line 2\)/,
    hint: /iconv -f WINDOWS-1252 -t UTF-8/,
  });
});

test("a carriage return alone is a line break", () => {
  assert.equal(decodeConfig(Buffer.from("a: b\rc: d\r"), "a.yaml"), "a: b\nc: d\n");
});

longTest("a long file that is not YAML gets the same errors as its beginning", () => {
  const lines = (count: number): string => "a: b\n]\n".repeat(count);

  assert.deepEqual(errorOf(lines(30_000)).problems, errorOf(lines(100)).problems);
});

longTest("a long file is refused by its beginning only for problems that the rest cannot change", () => {
  const padding = `# ${"x".repeat(200_000)}\n`;
  const nodes = Array.from({ length: 1_500 }, (_, index) => `      - h:${index + 1}\n`).join("");
  const typeLast = `balancers: {b: {type: haproxy, clusters: z}}\nclusters:\n  a:\n    nodes:\n${nodes}    type: tcp\n  z: {type: tcp}\n`;
  const unknownKeys = Array.from({ length: 3_000 }, (_, index) => `k${index}: 1\n`).join("");

  assert.equal(
    parseConfigText(typeLast + padding, "a.yaml", {}).replicated.clusters["a"]?.nodes.length,
    1_500,
  );
  assert.match(errorOf(`${unknownKeys}${padding}]`).message, /250 problems\s+a.yaml:1:1: k0: unknown key/);
  assert.match(
    errorOf(`clusters: [${"1,".repeat(20_000)}]\n${padding}]`).message,
    /expected a mapping, found a list/,
  );
});
