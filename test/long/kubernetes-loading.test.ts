import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { freePort } from "../support/free-port.js";
import { runProgram } from "../support/program.js";

/** The bundler may continue a string on the next line after any character. */
const MARKER = new RegExp([...'"clusterduck/moved-at"'].join(String.raw`(?:\\\n)?`));

/** Runs the bundle with a log line in the initialization of modules/kubernetes/objects.ts, which every task imports. */
const TRACE = `const vm = require("node:vm");
vm.Script = class extends vm.Script {
  constructor(text, { filename }) {
    super(text.replace(${String(MARKER)}, '(console.error("kubernetes loaded"), $&)'), { filename });
  }
};`;

test("the coordinator loads the Kubernetes code only when it is configured", async (t) => {
  const isLoadedWith = async (keys: string): Promise<boolean> => {
    const folder = await temporaryFolder(t);
    const [file, trace] = [join(folder, "clusterduck.yaml"), join(folder, "trace.cjs")];
    writeFileSync(
      file,
      `coordinator: {id: c1, data_dir: data, listen: ${await freePort()}, http: off, ${keys}}`,
    );
    writeFileSync(trace, TRACE);
    const program = runProgram("duck-coordinator", ["-c", file], {
      ...process.env,
      NODE_OPTIONS: `--require "${trace}"`,
    });
    atEnd(t, () => program.kill());
    await program.event(({ event }) => event === "coordinator.started");
    return program.text().includes("kubernetes loaded");
  };

  assert.deepEqual([await isLoadedWith(""), await isLoadedWith("kubernetes: {}")], [false, true]);
});
