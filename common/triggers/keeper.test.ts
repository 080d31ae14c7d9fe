import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { existsSync, writeFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import type { ShellAction } from "../config/schema/triggers/action.js";
import { silentLogger } from "../logging/logger.js";
import { atEnd, temporaryFolder } from "../../test/support/at-end.js";
import { longTest } from "../../test/support/effort.js";
import { until } from "../../test/support/until.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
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

longTest("SIGTERM stops the keeper's runs only after its daemon is gone", async (t) => {
  const dir = await temporaryFolder(t);
  const keeper = new RunKeeper({ dir, clock: new VirtualClock(), logger: silentLogger });
  atEnd(t, () => keeper.close());
  const start = async (id: string, command: string) => {
    const run = { id, attempts: 1, createdAtMs: 0, startedAtMs: null };
    const action: ShellAction = {
      type: "shell",
      commands: [command],
      cwd: dir,
      env: {},
      inheritEnv: false,
      timeoutMs: 120_000,
      user: null,
      retries: 0,
    };
    const order = await keeper.prepare(run, 180_000);
    return keeper.run(run, {
      order,
      signal: new AbortController().signal,
      actions: [{ action, env: {} }],
      key: "k",
      input: "",
    });
  };

  const children: ChildProcess[] = [];
  const onChild = (message: unknown): void =>
    void children.push((message as { process: ChildProcess }).process);
  subscribe("child_process", onChild);
  atEnd(t, () => unsubscribe("child_process", onChild));
  const terminate = () =>
    children.find(({ spawnargs }) => spawnargs.join().includes("keeper"))?.kill("SIGTERM");
  const has = (name: string): boolean => existsSync(join(dir, name));

  const first = start("1", ": > first; until [ -e go ]; do /bin/sleep 0.1; done");
  await until(() => has("first"), "the first command has started");
  assert.ok(terminate());
  writeFileSync(join(dir, "go"), "");
  assert.equal((await first).isSuccess, true);

  const outcome = start("2", "trap ': > stopped; exit' TERM; : > second; while :; do /bin/sleep 0.1; done");
  await until(() => has("second"), "the second command has started");
  const closed = keeper.close();
  // A signal can arrive before the keeper has noticed the disconnect.
  await until(() => {
    terminate();
    return has("stopped");
  }, "the second command was stopped");
  await Promise.all([closed, outcome]);
});
