/** What the commands and the log show about a module's mistakes. */
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { formatAddress } from "../../common/model/address.js";
import { coordinatorYaml, startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import { lastDuckctlOutput, runDuckctl } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { listenForTest } from "../support/listening.js";
import { runProgram } from "../support/program.js";
import { until } from "../support/until.js";

longTest("the validate commands report every broken module, and warn about an absent one", async (t) => {
  const folder = temporaryFolder(t);
  const [file, module] = [join(folder, "c.yaml"), join(folder, "own.mjs")];
  writeFileSync(
    module,
    `export const apiVersion = 1;
    export const check = { options() { throw new Error("path is missing") }, run() {}, render() {} };
    export { check as action, check as proxyKind };`,
  );
  writeFileSync(
    file,
    `
clusters:
  web:
    type: tcp
    health_checks: [{type: module, module: own}]
    triggers: [{on: active, do: {type: module, path: own.mjs}}]
    balancers: [{type: template, name: list, module: own.mjs, path: list.txt, reload: none}]
agent:
  extensions: {own: own.mjs}
  proxies: {other: {type: template, module: own.mjs, path: other.txt, reload: none}}`,
  );
  const validate = () => runDuckctl(["config", "validate", file]);

  const { code, err } = await validate();
  assert.deepEqual([code, err.match(/own\.mjs:2: path is missing/g)?.length], [2, 4], err);

  writeFileSync(file, "agent: {extensions: {own: own.mjs}}");
  assert.equal((await validate()).code, 0, "an agent's file does not have the check's options");

  writeFileSync(module, "export const apiVersion = 1;\nlet = = 1");
  for (const name of ["duck-agent", "duck-coordinator"] as const) {
    const program = runProgram(name, ["validate", "-c", file]);
    assert.equal(await program.ended, 2);
    assert.match(program.text(), /agent\.extensions\.own: .* own\.mjs:2: /);
  }

  writeFileSync(module, 'import "./absent.mjs";');
  const program = runProgram("duck-agent", ["validate", "-c", file]);
  assert.equal(await program.ended, 2);
  assert.doesNotMatch(program.text(), /\.js:\d/, "the position is never in clusterduck's own code");

  rmSync(module);
  const absent = await validate();
  assert.equal(absent.code, 0);
  assert.match(absent.err, /^warning: .*own\.mjs" was not validated/);
});

longTest("a module's output and mistakes are shown, and its bug changes no node's state", async (t) => {
  const folder = temporaryFolder(t);
  const server = createServer((socket) => socket.on("error", () => undefined).resume());
  const { address } = await listenForTest(t, server);
  assert.ok(address.kind === "tcp");
  const addr = formatAddress(address);
  const setMode = (mode: string): void => writeFileSync(join(folder, "mode"), mode);
  setMode("false");
  writeFileSync(
    join(folder, "own.cjs"),
    `module.exports = { apiVersion: 1, check: { run() {
      const mode = require("node:fs").readFileSync(__dirname + "/mode", "utf8");
      console.log("checking\\u001b[2J");
      if (mode === "fail") throw new Error("the queue is full");
      return mode === "false" ? false : undeclared;
    } }, proxyKind: { render: () => (console.log("rendering"), "text") } };`,
  );
  const yaml = coordinatorYaml(`
clusters:
  web:
    type: tcp
    nodes: ["${addr}"]
    health_checks: [{type: tcp, every: 200ms}, {type: module, module: own, every: 200ms, timeout: 5s, fall: 1}]
    balancers: [{type: template, name: list, module: own.cjs, path: list.txt, reload: none}]`).replace(
    "id: a1",
    "id: a1, extensions: {own: own.cjs}",
  );
  const { grpc, program } = await startCoordinatorProgram(t, yaml, folder, ["env", "DEBUG=extension"]);
  const duckctl = (...args: readonly string[]) => runDuckctl([...args, "--server", grpc]);
  const shows = (pattern: RegExp) =>
    until(async () => pattern.test((await duckctl("status")).out), lastDuckctlOutput);

  await shows(/is healthy[^]*it returned false/);
  const { code, out, err } = await duckctl("checks", "run", addr);
  assert.equal(code, 0);
  assert.match(out, /\nOutput of check module:\n {2}checking\\u001b\[2J\n$/);
  assert.match(err, /^warning: check module: extension "own": it returned false/);
  for (const word of ["checking", "rendering"])
    await program.event(({ event, text }) => event === "extension.output" && String(text).includes(word));

  setMode("bug");
  await shows(/stays healthy: extension "own": own\.cjs:5: /);
  server.close();
  await shows(/stays down/);
  server.listen(address.port, address.host);
  await shows(/stays healthy/);

  setMode("fail");
  await shows(/down: .*the queue is full/);
  setMode("bug");
  // The bug may be on the path that only a recovered server reaches.
  await shows(/stays healthy: extension "own": own\.cjs:5: /);
});
