import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../async/clock.js";
import type { ModuleAction } from "../../config/schema/triggers/action.js";
import { temporaryFolder } from "../../../test/support/at-end.js";
import { longTest } from "../../../test/support/effort.js";
import { runModuleAction } from "./module.js";

/** Long enough for Node.js to start on a busy machine. */
const TIMEOUT_MS = 30_000;

async function run(t: TestContext, text: string, overrides: Partial<ModuleAction> = {}) {
  const path = join(await temporaryFolder(t, "duck-module-"), "tell.mjs");
  await writeFile(path, text);
  return runModuleAction(
    {
      type: "module",
      path,
      options: {},
      cwd: null,
      env: {},
      inheritEnv: false,
      timeoutMs: TIMEOUT_MS,
      user: null,
      retries: 0,
      ...overrides,
    },
    {
      key: "run_1",
      env: { PATH: process.env["PATH"] ?? "", WORD: "duck" },
      input: '{"cluster":"web","activeAddrs":["10.0.0.1:80"]}\n',
      clock: systemClock,
      signal: new AbortController().signal,
    },
  );
}
const action = (body: string, more = ""): string =>
  `export const apiVersion = 1;\nexport const action = { async run(event, { options, signal }) { ${body} }, ${more} };`;

test("a module gets the event, its parsed options, and the action's environment", async (t) => {
  const outcome = await run(
    t,
    action(
      "console.log(event.cluster, event.activeAddrs[0], options.room, process.env.WORD, process.env.NODE_OPTIONS); setInterval(() => 0, 1000);",
      "options: ({ room }) => ({ room: room.toUpperCase() })",
    ),
    { options: { room: "ops" } },
  );

  assert.deepEqual(outcome, {
    isSuccess: true,
    exitCode: 0,
    signal: null,
    error: "",
    outputTail: "web 10.0.0.1:80 OPS duck undefined\n",
  });
});

longTest("any fault in a module fails only its own run, with a readable error", async (t) => {
  const faults: readonly (readonly [text: string, error: RegExp])[] = [
    [action('throw new Error("no such room")'), /tell\.mjs" failed: no such room$/],
    [action('await Promise.reject("a word")'), /failed: a word$/],
    [
      action('setTimeout(() => { throw new Error("later") }); await new Promise(() => 0)'),
      /failed: tell\.mjs:2: later$/,
    ],
    [
      action('void Promise.reject(new Error("unseen")); await new Promise(() => 0)'),
      /failed: tell\.mjs:2: unseen$/,
    ],
    [action('void Promise.reject(new Error("not awaited"))'), /failed: tell\.mjs:2: not awaited$/],
    [
      action(
        "[1, 2].forEach(async (n) => { await null; await null; await null; throw new Error(`no room ${n}`) })",
      ),
      /failed: tell\.mjs:2: no room 1$/,
    ],
    [action('void Promise.reject(new Error("long".repeat(1e6)))'), /failed: tell\.mjs:2: long/],
    [action('process.nextTick(() => { throw new Error("next") })'), /failed: tell\.mjs:2: next$/],
    [action('void Promise.reject(new Error("stray")); throw new Error("main")'), /failed: main$/],
    [action("process.exit(0)"), /failed: tell\.mjs:2: it exited with code 0 before it finished$/],
    [action("process.kill(process.pid, 'SIGSEGV'); await new Promise(() => 0)"), /was killed by SIGSEGV$/],
    [
      action("const all = []; for (;;) all.push(Buffer.alloc(1e7, 1))"),
      /(Array buffer allocation failed|Failed to allocate memory)$/,
    ],
    [
      action("const all = []; for (;;) all.push(Array(1e5).fill(0.5))"),
      /it exceeded the memory limit of 128 MiB$/,
    ],
    ["export const action = { run() {} };", /add `export const apiVersion = 1`$/],
    [
      "export const apiVersion = 2;",
      /requires extension API version 2, but clusterduck \S+ supports version 1/,
    ],
    ["export const apiVersion = 1;", /it does not export action: add/],
    ["this is no JavaScript", /failed: tell\.mjs:1: /],
  ];

  const outcomes = await Promise.all(faults.map(([text]) => run(t, text)));

  for (const [index, [text, error]] of faults.entries()) {
    assert.equal(outcomes[index]?.isSuccess, false, text);
    assert.match(outcomes[index]?.error ?? "", error, text);
  }
});

longTest("an action that has returned without an error succeeds, however its process exits", async (t) => {
  const bodies = [
    "setImmediate(() => process.exit(0))",
    "process.exitCode = 1",
    "Promise.reject(new Error()).catch(() => 0)",
  ];

  for (const body of bodies) assert.equal((await run(t, action(body))).error, "", body);
});

longTest("a module that hangs or floods its output is stopped", async (t) => {
  const bodies = ["for (;;);", 'for (;;) console.log("x".repeat(1000));', "await new Promise(() => 0)"];
  const outcomes = await Promise.all(bodies.map((body) => run(t, action(body), { timeoutMs: 2_000 })));

  for (const { isSuccess, error, outputTail } of outcomes) {
    assert.equal(isSuccess, false);
    // A flooding module may reach the memory limit first.
    assert.match(error, /(it did not finish within the timeout|it exceeded the memory limit of 128 MiB)$/);
    assert.ok(outputTail.length < 5_000);
  }
});

test("the directory of an npm package can be used as a module", async (t) => {
  const folder = await temporaryFolder(t, "duck-package-");
  await mkdir(join(folder, "lib"));
  await writeFile(
    join(folder, "package.json"),
    JSON.stringify({
      name: "tell",
      type: "module",
      exports: { ".": { types: "./x.d.ts", import: "./lib/a.js" } },
    }),
  );
  await writeFile(join(folder, "lib", "a.js"), action('console.log("from a package")'));

  const outcome = await run(t, "", { path: folder });

  assert.deepEqual([outcome.error, outcome.outputTail], ["", "from a package\n"]);
});

longTest("a module can start a worker thread within its memory limit", async (t) => {
  const body = 'await new Promise((done) => new Worker("", { eval: true, execArgv: [] }).on("exit", done))';

  const outcome = await run(t, `import { Worker } from "node:worker_threads"; ${action(body)}`);

  assert.equal(outcome.error, "");
});

longTest("an action succeeds whatever it returns", async (t) => {
  const outcome = await run(
    t,
    action("const response = {}; response.request = { response }; return response"),
  );

  assert.equal(outcome.error, "");
});
