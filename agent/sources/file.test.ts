import assert from "node:assert/strict";
import { renameSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { parseTargetFile, watchTargetFile } from "./file.js";
import type { NodeListing } from "./source.js";

const parse = (text: string, path = "t.yaml", cluster: string | null = "web") =>
  parseTargetFile(text, { type: "file", path, cluster });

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

test("an empty, truncated or invalid file is an error that names the place", () => {
  assert.throws(() => parse("\n"), /it is empty/);
  assert.throws(() => parse("# only a comment"), /not a list of target groups/);
  assert.throws(() => parse('[{"targets": ["a:1"', "t.json"), /not valid JSON$/);
  assert.throws(() => parse("- targets: [a:1]\n- targets: [b:"), /not valid YAML \(line 2\)/);
  assert.throws(() => parse("- targets: [a:1]\n- targets:"), /group 2, targets: /);
  assert.throws(() => parse("- targets: [a]"), /group 1: Invalid address "a"/);
  assert.throws(() => parse("- targets: [a:1]", "t.yaml", null), /add the label clusterduck_cluster/);
  assert.throws(
    () => parse("- {targets: [a:1], labels: {clusterduck_weight: x}}"),
    /Invalid attribute "weight"/,
  );
});

test("renames, swapped links and constant rewrites are seen, but a write in progress is not", async (t) => {
  const folder = await temporaryFolder(t);
  const [path, spare] = [join(folder, "t.yaml"), join(folder, "spare")];
  const write = (file: string, port: number): void => writeFileSync(file, `- targets:\n  - a:${port}`);
  let betweenPolls = (): void => undefined;
  const clock = { ...systemClock, sleep: async () => betweenPolls() };
  const listings = watchTargetFile({ type: "file", path, cluster: "web" }, { clock, signal: t.signal });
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
