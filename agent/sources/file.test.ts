import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { watchTargetFile } from "./file.js";
import type { ListedNode, NodeListing } from "./source.js";
import { decodeTargetFile } from "./target-groups.js";
import { parseTargetFile } from "./target-nodes.js";
import { longTest } from "../../test/support/effort.js";
import { needProgram } from "../../test/support/needs.js";

const parse = (text: string, path = "t.yaml", cluster: string | null = "web") =>
  parseTargetFile(text, { type: "file", path, cluster }).nodes;

test("JSON and YAML give the same typed attributes, and other labels are ignored", () => {
  const groups = [
    { targets: ["A.example:80"], labels: { job: "x", clusterduck_weight: "5", clusterduck_cluster: "api" } },
    { targets: ["[::1]:81"] },
  ];
  const yaml =
    "- targets: [A.example:80]\n  labels: {job: x, clusterduck_weight: 5, clusterduck_cluster: api}\n- targets: ['[::1]:81']";
  const expected = [
    { cluster: "api", addr: "a.example:80", attributes: { weight: 5 } },
    { cluster: "web", addr: "[::1]:81", attributes: {} },
  ];

  assert.deepEqual(parse(JSON.stringify(groups), "t.json"), expected);
  assert.deepEqual(parse(yaml), expected);
  assert.deepEqual(parse("[]"), []);
});

const UTF16 = Buffer.from("\ufeff- targets: [a:1]\r\n", "utf16le");

/** The extension, the content, and the addresses of the nodes or the error. */
const FILES: readonly (readonly [string, string | Buffer, string | RegExp])[] = [
  ...["", "# none", "---\n", "null", "~", "- {}", "- targets:\n  labels:", "- labels: {a: b}"].map(
    (text) => ["yml", text, ""] as const,
  ),
  ["json", "null", ""],
  ["json", '[{}, {"targets": null, "labels": null}]', ""],
  ["JSON", '[{"Targets": ["a:1"], "LABELS": {"a": null, "b": "x\\ny\\u0000", "__proto__": "c"}}]', "a:1"],
  ["json", '[{"targets": ["b:1"], "targets": ["a:1", null, ""]}]', "a:1"],
  ["yaml", "- targets: [a, '[::1]', '::2', 10.0.0.1]", "a:80 [::1]:80 [::2]:80 10.0.0.1:80"],
  [
    "yaml",
    "- {targets: [a], labels: {__scheme__: https, clusterduck_cluster: '', clusterduck_weight: ~}}",
    "a:443",
  ],
  [
    "yaml",
    "- targets: ['https://a/x?y', 'http://b:81', 'redis://c', d:82/x, 'not one']",
    "a:443 b:81 c:6379 d:82",
  ],
  [
    "yaml",
    "- targets: [a:1]\n  labels: {a: yes, b: 1e3, c: 2020-01-01, d: !!int 5, e: , 'f': \"${X}\"}",
    "a:1",
  ],
  [
    "yaml",
    "- &g {labels: &l {a: b}}\n- {<<: *g, targets: [a:1]}\n- {targets: [b:1], labels: {<<: [*l], c: d}}",
    "a:1 b:1",
  ],
  ["yaml", `- {targets: [a:1], labels: &l {a: b}}\n${"- labels: *l\n".repeat(300)}`, "a:1"],
  ["yaml", "%YAML 1.1\n---\n- targets: [a:1]\n  labels: {a: no}\n---\n- targets: [b:1]", "a:1"],
  ["yaml", "- targets: [ # it's [\n  'a:1',\n\"[::1]:2\",\n]\n  labels: {\n  a: 'b\nc'\n}", "a:1 [::1]:2"],
  ["yaml", '[\n\t{\n\t\t"targets":["a:1"]\n\t}\n]', "a:1"],
  ["yaml", "\ufeff- targets:\r  - a:1\r", "a:1"],
  ["yaml", "- targets: [a:1,#b:1,\n   c:1]# d\n- targets:\n  - 'e:1'# f", "a:1 c:1 e:1"],
  ["yaml", String.raw`- {targets: [a:1], labels: {a: -, b: "it\'s", c: "\\'"}}`, "a:1"],
  ["yaml", UTF16, "a:1"],
  ["yaml", Buffer.from(UTF16).swap16(), "a:1"],
  ["json", "\n", /it is empty/],
  ["json", '[{"targets": ["a:1"', /not valid JSON$/],
  ["json", "[null]", /group 1: /],
  ["yaml", "- targets: [a:1]\n- targets: [b:", /not valid YAML \(line 2\)/],
  ["yaml", "- targets: [a:1]\n- targets: b:1", /group 2, targets: /],
  ["yaml", "- target: [a:1]", /group 1: .*"target"/],
  ["yaml", "- targets: *missing", /alias/],
  ["yaml", "targets: [a:1]", /not a list of target groups/],
];

test("a valid file gives its nodes, and a truncated or invalid one an error that names the place", () => {
  for (const [extension, content, expected] of FILES) {
    const read = () => addrsOf(parse(decodeTargetFile(Buffer.from(content)), `t.${extension}`));
    if (typeof expected === "string") assert.equal(read(), expected, String(content));
    else assert.throws(read, expected);
  }
});

longTest("promtool accepts and rejects the same files", async (t) => {
  needProgram("prometheus");
  const folder = await temporaryFolder(t);
  const configs = FILES.map(([extension, content], at) => {
    writeFileSync(join(folder, `${at}.${extension}`), content);
    // As in a job for the blackbox exporter, which takes any text as a target.
    const relabel = "relabel_configs: [{target_label: __address__, replacement: 'a:1'}]";
    const job = `{job_name: a, file_sd_configs: [{files: [${at}.${extension}]}], ${relabel}}`;
    writeFileSync(join(folder, `${at}.conf`), `scrape_configs: [${job}]`);
    return `${at}.conf`;
  });

  const { stdout, stderr } = spawnSync("promtool", ["check", "config", ...configs], {
    cwd: folder,
    encoding: "utf8",
  });

  const differing = FILES.filter(
    ([, , expected], at) => stdout.includes(`SUCCESS: ${at}.conf`) !== (typeof expected === "string"),
  );
  assert.deepEqual(differing, [], stderr);
});

test("an invalid target or label is reported, and removes no other node", () => {
  const text = `
- {targets: [a:1, new:1], labels: {clusterduck_cluster: web, clusterduck_weight: x}}
- {targets: [b:1, "http://user:secret@c"], labels: {clusterduck_cluster: web}}
- {targets: [d:1]}`;

  const { nodes, problems } = parseTargetFile(
    text,
    { type: "file", path: "t.yml", cluster: null },
    parse("- targets: [a:1]"),
  );

  assert.equal(addrsOf(nodes), "a:1 b:1");
  assert.match(
    problems.map(({ message }) => message).join("\n"),
    /group 1: Invalid attribute "weight".*\n.*group 2: Invalid address "http:..\*\*\*@c".*\n.*group 3: .*add the label clusterduck_cluster/,
  );
});

test("each file of a pattern keeps its last list while it is invalid or briefly empty", async (t) => {
  const folder = await temporaryFolder(t);
  const write = (name: string, text: string): void => writeFileSync(join(folder, name), text);
  let nowMs = 0;
  let nodes = parse("- targets: [a:1, saved:1]");
  const clock = { ...systemClock, sleep: async () => undefined, monotonicMs: () => nowMs };
  const config = { type: "file", path: join(folder, "[a-c]*.y?l"), cluster: "web" } as const;
  const listings = watchTargetFile(config, { clock, signal: t.signal, previous: () => nodes });
  const next = async () => {
    const listing = (await listings.next()).value as NodeListing;
    nodes = listing.nodes;
    return [addrsOf(nodes), listing.problems.length];
  };

  write("a.yml", "- targets: [a:1, a:1]");
  write("b.yml", "- targets: [");
  write("d.yml", "- targets: [d:1]");
  write("a.yml.tmp", "- targets: [d:2]");
  assert.deepEqual(await next(), ["a:1 saved:1", 1]);
  write("a.yml", "- targets: [a:2]");
  assert.deepEqual(await next(), ["a:2 saved:1", 1]);
  write("b.yml", "- targets: [a:2, b:1]");
  assert.deepEqual(await next(), ["a:2 b:1", 0]);
  write("b.yml", "");
  write("c.yml", "");
  assert.deepEqual(await next(), ["a:2 b:1", 1]);
  nowMs += 10_000;
  assert.deepEqual(await next(), ["a:2", 0]);
  rmSync(join(folder, "a.yml"));
  assert.deepEqual(await next(), ["", 0]);
  rmSync(folder, { recursive: true });
  await assert.rejects(next(), /the directory does not exist/);
});

function addrsOf(nodes: readonly ListedNode[]): string {
  return nodes.map(({ addr }) => addr).join(" ");
}

test("renames, swapped links and constant rewrites are seen, but a write in progress is not", async (t) => {
  const folder = await temporaryFolder(t);
  const [path, spare] = [join(folder, "t.yaml"), join(folder, "spare")];
  const write = (file: string, port: number): void => writeFileSync(file, `- targets:\n  - a:${port}`);
  let betweenPolls = (): void => undefined;
  const clock = { ...systemClock, sleep: async () => betweenPolls() };
  const listings = watchTargetFile(
    { type: "file", path, cluster: "web" },
    { clock, signal: t.signal, previous: () => [] },
  );
  const next = async () => ((await listings.next()).value as NodeListing).nodes[0]?.addr;

  write(path, 80);
  betweenPolls = () => {
    write(path, 8080);
    betweenPolls = () => undefined;
  };
  assert.equal(await next(), "a:8080");

  write(spare, 2);
  renameSync(spare, path);
  assert.equal(await next(), "a:2");

  for (const port of [3, 4]) {
    write(join(folder, `v${port}`), port);
    symlinkSync(`v${port}`, spare);
    renameSync(spare, path);
    assert.equal(await next(), `a:${port}`);
  }

  let padding = "";
  betweenPolls = () => writeFileSync(path, `- targets: [a:5]${(padding += " ")}`);
  assert.equal(await next(), "a:5");
});
