/** What a new user sees before a coordinator serves. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { ROOT } from "../support/docs/pages.js";
import { runDuckctl } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePorts } from "../support/free-port.js";
import { runProgram } from "../support/program.js";

for (const awaited of ["tier", "etcd"])
  longTest(`both status commands explain ${awaited}.waiting, until the coordinator is killed`, async (t) => {
    const [listen = "", address, absent = ""] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const file = join(await temporaryFolder(t, "duck-waiting-"), "c.yaml");
    const store = awaited === "etcd" ? { etcd: { endpoints: [absent] } } : undefined;
    writeFileSync(
      file,
      JSON.stringify({
        coordinator: { id: "c1", data_dir: "data", listen, http: false, store },
        transports: [{ type: "raft", address, ...(store === undefined && { bootstrap: [absent] }) }],
      }),
    );
    const coordinator = runProgram("duck-coordinator", ["-c", file]);
    atEnd(t, () => coordinator.kill());
    await coordinator.event(({ event }) => event === `${awaited}.waiting`);
    const statuses = async () => {
      const own = runProgram("duck-coordinator", ["status", "-c", file]);
      return [{ code: await own.ended, err: own.text() }, await runDuckctl(["status", "--server", listen])];
    };

    const waiting = await statuses();
    await coordinator.kill();
    const killed = await statuses();

    for (const { err } of waiting)
      assert.match(err, new RegExp(`"c1" at ${listen} is running, but not ready: waiting for .*${absent}`));
    for (const { err } of killed) assert.match(err, /^error: Cannot reach/);
    assert.deepEqual(
      waiting.map(({ code }) => code),
      killed.map(({ code }) => code),
    );
  });

test("each daemon's help shows -c and -d", () => {
  for (const name of ["duck-agent", "duck-coordinator"]) {
    const help = execFileSync(process.execPath, [join(ROOT, "bin", `${name}.js`), "--help"], {
      encoding: "utf8",
    });

    assert.match(help, /-c, --config <file>[^]*-d, --daemon/);
  }
});
