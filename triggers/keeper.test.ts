import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import type { ShellAction } from "../common/config/schema/action.js";
import { silentLogger } from "../common/logging/logger.js";
import { VirtualClock } from "../test/support/virtual-clock.js";
import { RunKeeper, KEEPER_SLACK_MS } from "./keeper.js";

test("the keeper ends a run within its limit, even if the timeout of an action has not expired", async (t) => {
  const dir = await mkdtemp(join(tmpdir(), "duck-keeper-"));
  // This clock never advances, like that of a coordinator that has died.
  const keeper = new RunKeeper({ dir, clock: new VirtualClock(), logger: silentLogger });
  t.after(() => keeper.close().then(() => rm(dir, { recursive: true })));
  const run = { id: "1", attempts: 1, createdAtMs: 0, startedAtMs: null };
  const action: ShellAction = {
    type: "shell",
    commands: ["/bin/sleep 600"],
    cwd: null,
    env: {},
    inheritEnv: false,
    timeoutMs: 60_000,
    user: null,
    retries: 0,
  };

  const order = await keeper.prepare(run, (2 / 3) * KEEPER_SLACK_MS + 100);
  const { signal } = new AbortController();
  const outcome = await keeper.run(run, {
    order,
    signal,
    actions: [{ action, env: {} }],
    key: "k",
    input: "",
  });

  assert.equal(outcome.isSuccess, false);
  assert.match(outcome.error, /^The run was stopped: it exceeded the combined timeouts of its actions/);
});
