import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../common/async/clock.js";
import { silentLogger } from "../common/logging/logger.js";
import { atEnd, temporaryFolder } from "../test/support/at-end.js";
import { until } from "../test/support/until.js";
import type { RunEnd, RunOrder } from "../common/triggers/order.js";
import { TriggerRuns } from "./trigger-runs.js";

test("a repeated order runs nothing and resends the outcome, also after an agent restart", async (t) => {
  const host = await hostOf(t);
  const first = await host.agent();

  first.runs.handleOrder(order(7));
  first.runs.handleOrder(order(7));
  await until(() => first.ends.length === 1, "its end");
  first.runs.handleOrder(order(7));
  first.runs.close();
  const next = await host.agent();
  next.runs.handleOrder(order(7));
  await until(() => next.ends.length === 1, "what the next one says");

  assert.deepEqual(host.lines(), ["7"]);
  assert.equal(first.ends.length, 2);
  assert.deepEqual(next.ends[0], first.ends[0]);
  assert.deepEqual([next.ends[0]?.outcome.isSuccess, next.ends[0]?.start.index], [true, 7]);
});

test("a stale order starts nothing", async (t) => {
  const host = await hostOf(t);
  const { runs, ends } = await host.agent();

  runs.handleOrder(order(8));
  await until(() => ends.length === 1, "the newer one");
  runs.handleOrder(order(7));
  runs.handleOrder(order(9));
  await until(() => ends.length === 2, "the newest");

  assert.deepEqual(host.lines(), ["8", "9"]);
});

test("a command survives an agent restart, and the new agent reports its outcome", async (t) => {
  const host = await hostOf(t, 'echo "$EVENT_INDEX" >> out; while [ ! -e go ]; do sleep 0.05; done; exit 3');
  const first = await host.agent();
  first.runs.handleOrder(order(7));
  await until(() => host.lines().length === 1, "it begins");

  first.runs.close();
  const next = await host.agent();
  next.runs.handleOrder(order(7));
  host.write("go");
  await until(() => next.ends.length === 1, "its end");

  assert.equal(next.ends[0]?.outcome.exitCode, 3);
  assert.deepEqual([host.lines(), first.ends], [["7"], []]);
});

test("a coordinator cannot run an unlisted command or set arbitrary environment variables", async (t) => {
  const host = await hostOf(t, 'echo "$EVENT_INDEX$LD_PRELOAD$MINE" >> out');
  const { runs, ends } = await host.agent();

  runs.handleOrder({ ...order(1), env: { EVENT_INDEX: "1", LD_PRELOAD: "/evil.so", MINE: "theirs" } });
  await until(() => ends.length === 1, "the command's end");
  runs.handleOrder({ ...order(2), commands: ["rm"] });
  await until(() => ends.length === 2, "the refusal");

  assert.deepEqual(host.lines(), ["1own"]);
  assert.match(
    ends[1]?.outcome.error ?? "",
    /agent\.commands on this host has no command "rm" \(available: note\)/,
  );
});

test("a command that times out is reported with its key in the agent's file", async (t) => {
  const { runs, ends } = await (await hostOf(t, "sleep 600", 100)).agent();

  runs.handleOrder(order(1));

  const { outcome } = await until(() => ends[0] ?? null, "the run has ended");
  assert.match(outcome.error, /exceeded agent\.commands\.note\.timeout of 100ms/);
});

function order(index: number): RunOrder {
  const start = { trigger: "web/t", atMs: 1_000, index };
  return { start, commands: ["note"], env: { EVENT_INDEX: String(index) }, input: "{}\n" };
}

/** A host on which agents can be started one after another with the same state. */
async function hostOf(t: TestContext, script = 'echo "$EVENT_INDEX" >> out', timeoutMs = 10_000) {
  const folder = await temporaryFolder(t);
  const command = ["sh", "-c", script];
  const note = { command, cwd: folder, env: { MINE: "own" }, user: null, timeoutMs, ports: null };
  return {
    lines: (): readonly string[] => {
      try {
        return readFileSync(join(folder, "out"), "utf8").trim().split("\n");
      } catch {
        return [];
      }
    },
    write: (name: string) => writeFileSync(join(folder, name), ""),
    agent: async () => {
      const ends: RunEnd[] = [];
      const runs = new TriggerRuns({
        dir: join(folder, "runs"),
        commands: () => ({ note }),
        env: { PATH: process.env["PATH"] },
        onEnded: (end) => void ends.push(end),
        clock: systemClock,
        logger: silentLogger,
      });
      await runs.load();
      atEnd(t, () => runs.close());
      return { runs, ends };
    },
  };
}
