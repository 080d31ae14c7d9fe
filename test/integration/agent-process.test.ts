import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { ManualState, startCoordinator, until } from "../support/fleet-harness.js";
import { runProgram } from "../support/program.js";

longTest(
  "a paused agent is lost after missed heartbeats, is found when it resumes, and reports its own shutdown",
  async (t) => {
    const service = createServer((socket) => socket.on("error", () => undefined)).listen(0, "127.0.0.1");
    await once(service, "listening");
    atEnd(t, () => service.close());
    const { port } = service.address() as AddressInfo;
    const state = new ManualState();
    state.checks = [{ id: "tcp", type: "tcp", options: {}, everyMs: 200, timeoutMs: 200, fall: 3, rise: 2 }];
    state.add([`127.0.0.1:${port}`]);
    // Long enough that only a paused agent misses heartbeats, and not one that is waiting for CPU time.
    const tuning = { heartbeatMinMs: 2_000 };
    const { address, heard, fleet } = await startCoordinator(t, { state, tuning });
    const dir = await temporaryFolder(t);
    const file = join(dir, "agent.yaml");
    await writeFile(
      file,
      `clusters: {}\nagent: { id: a1, coordinators: ["${address}"], state_dir: "${dir}" }\n`,
    );
    const agent = runProgram("duck-agent", ["-c", file]);
    atEnd(t, () => agent.kill());
    const passes = () => heard.reports.filter(({ observation }) => observation.outcome === "passed").length;
    await until(() => passes() > 3, "real checks report passes");

    agent.signal("SIGSTOP");
    await until(() => heard.events.length === 2, "lost");
    assert.match(heard.events[1] ?? "", /^lost a1: it missed 3 heartbeats$/);
    assert.equal(fleet.sessions()[0]?.isConnected, false);
    const before = passes();
    agent.signal("SIGCONT");
    await until(() => heard.events.length === 3, "found again", 20_000);
    await until(() => passes() > before + 3, "it reports again", 15_000);
    agent.signal("SIGTERM");
    const code = await agent.ended;

    assert.equal(heard.events[2], "found a1");
    await until(() => heard.events.length === 4, "lost for good");
    assert.deepEqual([code, heard.events[3]], [0, "lost a1: the agent stopped"], agent.text());
  },
);
