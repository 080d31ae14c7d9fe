import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { findIsolation } from "../../scripts/test/namespace/index.mjs";
import { skipTest } from "../support/needs.js";
import { sampleSuite } from "../support/sample-suite.js";

const CI = { CI: "true" };

function needIsolation(): void {
  const { problem } = findIsolation();
  if (problem !== null) skipTest(problem);
}

test("every kind of skip is listed with its reason, and fails in CI", async (t) => {
  needIsolation();
  const { run } = await sampleSuite(t, {
    a: `const need = () => { throw Object.assign(new Error("consul is missing"), { code: "ERR_TEST_NEEDS" }); };
      test("option", { skip: "needs root" }, () => {});
      test("parent", (t) => t.test("subtest", (sub) => sub.skip("needs root")));
      describe("suite", { skip: "needs root" }, () => test("member", () => {}));
      test("thrown", need);
      describe("hook", () => { before(need); test("after the hook", () => {}); });
      test.todo("unwritten");`,
  });

  const [local, ci] = [await run(), await run([], CI)];

  assert.deepEqual([local.code, local.totals], [0, "1 passed, 0 failed, 6 skipped"], local.out);
  assert.match(
    local.out,
    /Skipped \(2\): consul is missing\n {2}test\/a.test.ts: after the hook\n.*: thrown\n/,
  );
  assert.match(local.out, /Skipped \(3\): needs root\n.*: option\n.*: subtest\n.*: suite\n/);
  assert.deepEqual([ci.code, ci.totals], [1, "1 passed, 6 failed, 0 skipped"], ci.out);
  assert.match(ci.out, /CI must run this test, but it was skipped: consul is missing/);
});

test("named files run their long tests, unless --quick is given", async (t) => {
  const { run } = await sampleSuite(t, { a: `test("quick", () => {}); longTest("long", () => {});` });

  assert.equal((await run()).totals, "2 passed, 0 failed, 0 skipped");
  assert.equal((await run(["--quick"])).totals, "1 passed, 0 failed, 1 skipped");
});

test("a failure is printed while its file still runs", { timeout: 120_000 }, async (t) => {
  const { run, folder } = await sampleSuite(t, {
    a: `test("first", () => assert.fail("wrong"));
      test("second", async () => { while (!fs.existsSync("seen")) await new Promise((done) => setTimeout(done, 20)); });`,
  });

  const { code, totals, out } = await run([], {}, (soFar) => {
    if (soFar.includes("FAILED test/a.test.ts: first")) writeFileSync(join(folder, "seen"), "");
  });

  assert.deepEqual([code, totals], [1, "1 passed, 1 failed, 0 skipped"]);
  assert.ok(out.includes(`${folder}/test/a.test.ts:5:`), out);
});

test("--repeat fails for one failed run, although the later runs pass", async (t) => {
  const { run } = await sampleSuite(t, {
    a: `test("flaky", () => { fs.appendFileSync("runs", "x"); assert.notEqual(fs.statSync("runs").size, 2); });`,
  });

  const { code, totals, failed } = await run(["--repeat", "3"]);

  assert.deepEqual([code, totals], [1, "2 passed, 1 failed, 0 skipped"]);
  assert.deepEqual(failed, ["test/a.test.ts: flaky (run 2 of 3)"]);
});

test("files that share a process keep their hooks and their failures to themselves", async (t) => {
  const { run } = await sampleSuite(t, {
    a: `before(() => { globalThis.state = "open"; }); after(() => { globalThis.state = "closed"; });
      test("inside", () => assert.equal(globalThis.state, "open"));`,
    b: `throw new Error("cannot load");`,
    c: "",
    d: `after(() => assert.fail("cannot clean up")); test("outside", () => assert.equal(globalThis.state, "closed"));`,
  });

  const { totals, failed, out } = await run();

  assert.equal(totals, "2 passed, 3 failed, 0 skipped", out);
  assert.deepEqual(
    failed.map((line) => line.split(":")[0]),
    ["test/b.test.ts", "test/c.test.ts", "test/d.test.ts"],
  );
});

for (const [name, body] of Object.entries({
  "exits its process with 0": "process.exit(0)",
  "never ends": "new Promise(() => {})",
  "throws after it has ended": `void setTimeout(() => assert.fail("late"), 10)`,
  "throws late and keeps its process running": `void setInterval(() => assert.fail("late"), 100)`,
  "does not compile": "}",
  "crashes after it has ended": `void process.once("exit", () => process.kill(process.pid, "SIGKILL"))`,
})) {
  test(`a test that ${name} fails the run, also beside a skipped test`, async (t) => {
    const { run } = await sampleSuite(t, {
      a: `test("passes", () => {});
        test("skipped", () => { throw Object.assign(new Error("missing"), { code: "ERR_TEST_NEEDS" }); });
        test("broken", () => ${body});`,
    });

    const { code, failed, out } = await run();

    assert.equal(code, 1, out);
    assert.notDeepEqual(failed, [], out);
  });
}

test("a test that tries to leave its namespace fails, although it ignores the error", async (t) => {
  needIsolation();
  const { run } = await sampleSuite(t, {
    a: `import { spawnSync } from "node:child_process";
      import { createSocket } from "node:dgram";
      import { lookup } from "node:dns/promises";
      import { connect } from "node:net";
      test("tcp", () => new Promise((done) => connect(81, "192.0.2.1").on("error", done)));
      test("udp", () => new Promise((done) => createSocket("udp4").unref().send("x", 82, "192.0.2.2", done)));
      test("child", () => void spawnSync("bash", ["-c", "echo > /dev/udp/192.0.2.3/83"]));
      test("name", () => lookup("example.com").catch(() => {}));
      test("reserved name", () => assert.rejects(lookup("gone.invalid"), { code: "ENOTFOUND" }));
      test("loopback", () => new Promise((done) => connect(81, "127.1.2.3").on("error", done)));`,
  });

  // In CI the runner starts no test without a namespace.
  const { code, out, failed } = await run([], CI);

  assert.equal(code, 1, out);
  assert.deepEqual(failed.sort(), [
    "test/a.test.ts: a test tried to look up example.com",
    "test/a.test.ts: a test tried to reach 192.0.2.1 (tcp port 81)",
    "test/a.test.ts: a test tried to reach 192.0.2.2 (udp port 82)",
    "test/a.test.ts: a test tried to reach 192.0.2.3 (udp port 83)",
  ]);
});

test("files that a test writes under /etc, /var and /run do not reach the host", async (t) => {
  needIsolation();
  const paths = ["/etc", "/var/lib", "/run"].map((folder) => join(folder, `duck-${randomUUID()}`));
  const { run } = await sampleSuite(t, {
    a: `for (const path of ${JSON.stringify(paths)})
      test(path, () => fs.promises.writeFile(path, "").catch(({ code }) => assert.match(code, /EACCES|EROFS/)));`,
  });

  assert.equal((await run([], CI)).totals, "3 passed, 0 failed, 0 skipped");
  assert.deepEqual(paths.filter(existsSync), []);
});

test("without namespaces the tests run with a warning, but not in CI", async (t) => {
  const { run, folder } = await sampleSuite(t, { a: `test("passes", () => {});` });
  writeFileSync(join(folder, "unshare"), "#!/bin/sh\necho not permitted >&2; exit 1", { mode: 0o755 });
  const PATH = `${folder}:${process.env["PATH"]}`;

  const [local, ci] = [await run([], { PATH }), await run([], { PATH, ...CI })];

  assert.deepEqual([local.code, ci.code], [0, 1]);
  assert.match(local.out, /warning: cannot create a network namespace for the tests: not permitted/);
  assert.match(ci.out, /^error: cannot create a network namespace for the tests: not permitted/);
});

test("a mistyped number of seeds fails, instead of running none", async (t) => {
  const { run } = await sampleSuite(t, {
    a: `import { effort } from "./support/effort.js"; test("seeds", () => void effort("SEEDS", { usual: 1, all: 2 }));`,
  });

  const { code, out } = await run([], { SEEDS: "10k" });

  assert.equal(code, 1);
  assert.match(out, /Cannot use SEEDS=10k/);
});

test("invalid arguments are refused with the usage", async (t) => {
  const { run } = await sampleSuite(t, { a: "" });

  for (const args of [
    ["--repeat", "0"],
    ["--repeat=2.5"],
    ["--repeat"],
    ["--fast"],
    ["--all", "--quick"],
    ["no.ts"],
  ]) {
    const { code, out } = await run(args);
    assert.equal(code, 2, out);
    assert.match(out, new RegExp(`^error: .*${args[0]?.split("=")[0]}.*\nusage: `));
  }
});
