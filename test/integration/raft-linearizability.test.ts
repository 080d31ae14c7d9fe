/**
 * Three Raft member processes are repeatedly killed (SIGKILL) and paused (SIGSTOP) while clients write and read. The
 * clients' history must be linearizable. SECONDS=600 runs longer. HISTORY=FILE saves the history as JSON lines for
 * other checkers.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { effort, longTest } from "../support/effort.js";
import { freePorts } from "../support/free-port.js";
import { assertLinearizable, MemberProcess } from "../support/member-processes.js";

const SECONDS = effort("SECONDS", { usual: 6, all: 15 });

longTest(
  "the clients' history is linearizable while three members are killed and paused",
  async (context) => {
    const directory = mkdtempSync(join(tmpdir(), "duck-tier-"));
    const ports = await freePorts(3);
    const founding = ports.map((port, at) => ({
      id: `c${at + 1}`,
      role: "voter",
      address: `127.0.0.1:${port}`,
    }));
    const members = founding.map(
      ({ id }, at) =>
        new MemberProcess(id, [join(directory, id), id, String(ports[at]), JSON.stringify(founding)]),
    );
    context.after(() => {
      for (const member of members) member.kill();
      rmSync(directory, { recursive: true, force: true, maxRetries: 20 });
    });

    await assertLinearizable(context, { members, seconds: SECONDS });
  },
);
