import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { atEnd, temporaryFolder } from "../../test/support/at-end.js";
import { longTest } from "../../test/support/effort.js";
import { launchDaemon } from "./daemonize.js";

longTest(
  "a watchdog that exits without a message fails the start with its exit code and output",
  async (t) => {
    const logDir = await temporaryFolder(t);
    const entry = join(logDir, "broken.cjs");
    writeFileSync(entry, 'console.error("out of memory"); process.exit(9);');
    const { argv, execArgv } = process;
    atEnd(t, () => Object.assign(process, { argv, execArgv }));
    Object.assign(process, { argv: [process.execPath, entry], execArgv: [] });

    const launch = launchDaemon({
      program: "duck-agent",
      args: [],
      pidFile: join(logDir, "pid"),
      logDir,
      readyTimeoutMs: 120_000,
    });

    await assert.rejects(launch, { exitCode: 9, message: /its watchdog exited \(9\)\n.*out of memory/s });
  },
);
