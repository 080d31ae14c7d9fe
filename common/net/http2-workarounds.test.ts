import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { longTest } from "../../test/support/effort.js";
import { runWithHeapChecks, testProgram } from "../../test/support/test-program.js";

for (const [role, other] of [
  ["client", "server"],
  ["server", "client"],
] as const) {
  longTest(`a ${other} that sends incomplete headers and disconnects does not crash the ${role}`, () => {
    const args = ["--expose-gc", ...testProgram("http2-workarounds-program"), role];
    const { status, signal, stderr } = spawnSync(process.execPath, args, { timeout: 60_000 });

    assert.deepEqual({ status, signal, words: stderr.toString() }, { status: 0, signal: null, words: "" });
  });
}

for (const closer of ["client", "server"]) {
  longTest(`a call that arrives as the ${closer} closes the connection does not corrupt the server`, () => {
    assert.doesNotThrow(() => runWithHeapChecks("http2-workarounds-program", `${closer}Closes`));
  });
}
