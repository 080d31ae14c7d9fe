import assert from "node:assert/strict";

import { ClusterduckError } from "../../common/errors.js";
import { runDuckctl } from "../../test/support/duckctl.js";
import { longTest } from "../../test/support/effort.js";
import { startFakeControl } from "../../test/support/fake-control.js";

longTest(
  "a drain keeps waiting through a transient error, but not past its deadline or through other errors",
  async (t) => {
    for (const [error, elapsedMs, isDrained] of [
      ["TIMED_OUT", 0, true],
      ["TIMED_OUT", 600_000, false],
      ["PERMISSION_DENIED", 0, false],
    ] as const) {
      let [polls, nowMs] = [0, 0];
      const server = await startFakeControl(t, {
        drainAgent: async () => ({ id: "a1" }),
        listAgents: async () => {
          nowMs = elapsedMs;
          if (++polls <= 2) throw new ClusterduckError(error, "Not now");
          return { agents: [{ id: "a1", drain: { isEmpty: true } }] };
        },
      });

      const { code, out, err } = await runDuckctl(["-s", server, "agents", "drain", "a1"], {
        nowMs: () => nowMs,
      });

      assert.equal(code === 0, isDrained, err);
      assert.match(out + err, isDrained ? /a1 is drained/ : /Not now/);
    }
  },
);
