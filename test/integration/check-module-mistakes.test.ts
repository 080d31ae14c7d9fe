/** Which errors of a `module` check count against the node, and which against the module. */
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";
import type { CheckContext, HealthCheck } from "../../agent/checks/check.js";
import { createModuleCheck } from "../../agent/checks/module.js";
import { temporaryFolder } from "../support/at-end.js";
import { makeCheck, runOnce, summary } from "../support/check-context.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { listenForTest } from "../support/listening.js";
import { until } from "../support/until.js";

type Files = Readonly<Record<string, string>>;

const VERSION = "export const apiVersion = 1;\n";
const moduleOf = (text: string): Files => ({ "own.mjs": `${VERSION}${text}` });
const running = (body: string): Files =>
  moduleOf(`export const check = { async run({ addr, port }, { options }) {\n${body} } };`);

/** Writes the files, of which the first is the module. Returns a factory of checks that share its process. */
async function install(t: TestContext, files: Files) {
  const folder = await temporaryFolder(t, "duck check (1)-");
  for (const [name, text] of Object.entries(files)) {
    await mkdir(dirname(join(folder, name)), { recursive: true });
    await writeFile(join(folder, name), text);
  }
  const extensions = { own: join(folder, Object.keys(files)[0] ?? "") };
  return (port: number, timeoutMs = 60_000, onOutput?: CheckContext["onOutput"]): HealthCheck =>
    makeCheck(t, (context) => createModuleCheck({ ...context, extensions, onOutput }), {
      type: "module",
      address: { kind: "tcp", host: "127.0.0.1", port },
      options: { module: "own", options: {} },
      timeoutMs,
    });
}

async function resultOf(t: TestContext, files: Files, port = 1): Promise<string> {
  const check = (await install(t, files))(port);
  const seen = await runOnce(check, 60_000).finally(() => check.close());
  return `${summary(seen)} ${seen.outcome === "passed" ? (seen.warnings ?? []).join() : seen.detail}`.trim();
}

longTest("a mistake in a module is inconclusive, and is reported with its file and line", async (t) => {
  const mistakes: readonly (readonly [files: Files, start: string])[] = [
    [
      moduleOf('export const check = { options() { throw new Error("no path") }, run() {} };'),
      "own.mjs:2: no path",
    ],
    [moduleOf("export const chekc = { run() {} };"), "it does not export check: add"],
    [moduleOf("export function check() {}"), "it does not export check.run: add"],
    [moduleOf('import { nothing } from "node:fs";'), "own.mjs:2: "],
    [moduleOf('import "./absent.mjs";'), ""],
    [moduleOf('JSON.parse("{");'), "own.mjs:2: "],
    [moduleOf("undeclared;"), "own.mjs:2: "],
    [{ ...moduleOf('import "./lib/b.mjs";'), "lib/b.mjs": "\n\n\nlet = = 1" }, "lib/b.mjs:4: "],
    [{ "own.cjs": "\nlet = = 1" }, "own.cjs:2: "],
    [
      { "own.cjs": 'module.exports = { apiVersion: 1, check: { run() {\nrequire("absent") } } }' },
      "own.cjs:2: ",
    ],
    [
      {
        ...running('(await import("lib")).default()'),
        "node_modules/lib/index.js": "module.exports = () => null.x",
      },
      "own.mjs:3: ",
    ],
    [running('await import("absent")'), ""],
    ...[
      "fetch(",
      "undeclared",
      "await fetch(`http://${addr}${options.path}`)",
      '(await import("node:net")).connect({ port: Number(options.port) })',
      "AbortSignal.timeout(options.limit)",
      "JSON.parse(options.expected)",
      "process.exit(2)",
      'Promise.reject(new Error("unseen")); await new Promise(() => 0)',
    ].map((body) => [running(body), "own.mjs:3: "] as const),
  ];

  for (const [files, start] of mistakes) {
    const result = await resultOf(t, files);

    assert.ok(
      result.startsWith(`inconclusive/internal extension "own": ${start}`),
      `${JSON.stringify(files)}: ${result}`,
    );
  }
});

longTest("an options function that never returns is not the node's timeout", async (t) => {
  const checkOf = await install(
    t,
    moduleOf("export const check = { options: () => new Promise(() => 0), run() {} };"),
  );
  const check = checkOf(1, 400);

  await until(async () => {
    const seen = await runOnce(check);
    assert.ok(seen.outcome === "inconclusive");
    return seen.detail.endsWith("its options function did not return in time");
  }, "the module is loaded");
});

longTest("a dead server or a malformed response fails the check, whatever type the error has", async (t) => {
  const server = createServer(({ url, socket }, response) => {
    if (url === "/closed") socket.end();
    else if (url === "/garbage") socket.end("no HTTP\r\n\r\n");
    else if (url === "/short") socket.end("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{");
    else response.writeHead(502).end("<html>");
  });
  const { address } = await listenForTest(t, server);
  assert.ok(address.kind === "tcp");

  assert.match(
    await resultOf(t, running("await fetch(`http://${addr}`)"), await freePort()),
    /^failed\/refused/,
  );
  for (const body of [
    ...["closed", "garbage", "short", "html"].map(
      (path) => `await (await fetch(\`http://\${addr}/${path}\`)).json()`,
    ),
    "Buffer.from(await (await fetch(`http://${addr}`)).text()).readUInt32BE(20)",
    '(await import("node:assert")).equal((await fetch(`http://${addr}`)).status, 200)',
    'try { JSON.parse("<") } catch (cause) { throw new Error("not JSON", { cause }) }',
  ]) {
    const result = await resultOf(t, running(body), address.port);

    assert.match(result, /^failed\//, `${body}: ${result}`);
  }
});

longTest("a result that looks like a failure passes with a warning", async (t) => {
  for (const value of ["false", "{ ok: false }", "new Error()", "{ degraded: true }"])
    assert.match(
      await resultOf(t, running(`return ${value}`)),
      /^passed extension "own": it returned .* counts as passed/,
    );
  for (const value of ["true", '"PONG"', "{ degraded: false }"])
    assert.equal(await resultOf(t, running(`return ${value}`)), "passed");
});

longTest("a result that is not JSON, such as a client's response, passes", async (t) => {
  for (const body of ["const response = {}; response.request = { response }; return response", "return 1n"])
    assert.equal(await resultOf(t, running(body)), "passed");
});

longTest("an error of fetch includes its cause", async (t) => {
  assert.match(await resultOf(t, running("await fetch(`http://${addr}`)"), await freePort()), /ECONNREFUSED/);
});

longTest("a crash after the check has returned causes a warning", async (t) => {
  const check = (await install(t, running('setTimeout(() => Promise.reject(new Error("not awaited")), 50)')))(
    1,
  );

  await until(async () => {
    const seen = await runOnce(check, 60_000);
    return seen.outcome === "passed" && /crash: own\.mjs:3: not awaited$/.test(seen.warnings?.[0] ?? "");
  }, "a result has the warning");
});

longTest("a check's captured output is bounded, and has nothing of concurrent checks", async (t) => {
  const body =
    "for (let i = 0; i < 9; i++) { console.log(String(port).repeat(999)); await new Promise((go) => setTimeout(go, 5)) }";
  const checkOf = await install(t, running(body));
  let output = "";

  await Promise.all(
    [checkOf(1, 60_000, (text) => (output += text)), checkOf(2)].map((check) => runOnce(check, 60_000)),
  );

  assert.match(output, /^[1\n]{4096}\n\[\.\.\.\]\n$/);
});
