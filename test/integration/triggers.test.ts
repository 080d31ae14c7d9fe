import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { longTest } from "../support/effort.js";
import { startTestTier } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

type Run = {
  readonly id: string;
  readonly event: string;
  readonly outcome: string;
  readonly exitCode: number | null;
  readonly signal: string;
  readonly outputTail: string;
  readonly error: string;
  readonly attempts: number;
  readonly startedAt: string;
};

/** The cluster has no checks, so adding a node causes an event immediately, regardless of the machine's load. */
async function tierWith(
  t: TestContext,
  trigger: string,
  env: Record<string, string> = {},
): Promise<TestTier> {
  const tier = await startTestTier({
    yaml: `
clusters:
  web:
    type: tcp
    pass_without_checks: true
    nodes: []
    triggers:
      - ${trigger}
`,
    env: { PATH: process.env["PATH"], ...env },
  });
  t.after(() => tier.stop());
  return tier;
}

async function runsWhen(tier: TestTier, isDone: (runs: readonly Run[]) => boolean): Promise<readonly Run[]> {
  const read = (out: string): readonly Run[] => JSON.parse(out) as Run[];
  const args = ["triggers", "runs", "web", "-o", "json"];
  return read((await tier.eventually(args, ({ out }) => isDone(read(out)))).out);
}

const hasEnded = (run: Run | undefined): boolean => run?.outcome === "succeeded" || run?.outcome === "failed";

/** The oldest run, once it has ended. Catch-up runs may follow it. */
async function firstRun(tier: TestTier): Promise<Run | undefined> {
  return (await runsWhen(tier, (runs) => hasEnded(runs.at(-1)))).at(-1);
}

longTest("a command gets the status headline in $HEADLINE", async (t) => {
  const tier = await tierWith(
    t,
    `{name: tell, on: [active], do: [{type: shell, commands: ['echo "$HEADLINE"']}]}`,
  );

  await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
  const [run] = await runsWhen(tier, ([newest]) => hasEnded(newest));

  // The node enters rotation before its first verdict, so either headline is possible.
  assert.match(run?.outputTail ?? "", /^(0 of 1 node checked, 1 unknown|The only node is healthy)\.\n$/);
});

test("a run records exit code and the end of its output, and duckctl shows both", async (t) => {
  const tier = await tierWith(
    t,
    `{name: t, on: [active], do: [{type: shell, commands: ["seq 1 9000; echo last words; exit 3"]}]}`,
  );

  await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
  const [run] = await runsWhen(tier, ([newest]) => hasEnded(newest));
  const table = await tier.duckctl("triggers", "runs");
  const status = await tier.duckctl("status");

  assert.deepEqual([run?.outcome, run?.exitCode, run?.attempts, run?.event], ["failed", 3, 1, "active"]);
  assert.match(run?.outputTail ?? "", /9000\nlast words\n$/);
  assert.ok((run?.outputTail.length ?? 0) <= 4_096 + "[...]\n".length, `${run?.outputTail.length}`);
  assert.match(table.out, /failed +3 +(\d+[ms])+ +Command 1 \(seq\) exited with code 3\n$/);
  assert.match(status.out, /warning: trigger web\/t: Run .* failed: Command/);
});

test("a run gets the legacy variables, its own env, and the whole event on standard input", async (t) => {
  const tier = await tierWith(
    t,
    `{name: t, on: [active], env: {A: trigger, B: trigger}, do: [{type: shell, cwd: FOLDER, env: {A: action}, commands:
        ['env > env.txt', 'cat > event.json']}]}`,
    { SECRET: "of the coordinator" },
  );

  await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
  await tier.duckctl("nodes", "add", "web", "10.0.0.2:80");
  await runsWhen(tier, (runs) => runs.length === 2 && runs.every(hasEnded));

  const env = readFileSync(join(tier.folder, "env.txt"), "utf8").split("\n");
  const event = JSON.parse(readFileSync(join(tier.folder, "event.json"), "utf8")) as Record<string, unknown>;
  for (const line of [
    "CLUSTER=web",
    'nodes_active_addrs=["10.0.0.1:80","10.0.0.2:80"]',
    "nodes_active_count=2",
    "A=action",
    "B=trigger",
  ]) {
    assert.ok(env.includes(line), `${line} in ${env.join(" ")}`);
  }
  assert.ok(!env.some((line) => line.startsWith("SECRET=")));
  assert.equal(event["type"], "active");
  assert.deepEqual(event["activeAddrs"], ["10.0.0.1:80", "10.0.0.2:80"]);
});

longTest("inherit_env passes on the coordinator's environment", async (t) => {
  const tier = await tierWith(
    t,
    `{name: t, on: [active], do: [{type: shell, inherit_env: true, commands: ['echo "it is $WORD"']}]}`,
    { WORD: "duck" },
  );

  await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
  const [run] = await runsWhen(tier, ([newest]) => hasEnded(newest));

  assert.equal(run?.outputTail, "it is duck\n");
});

test("a command that exceeds its timeout is killed with all its children, and the error says so", async (t) => {
  const tier = await tierWith(
    t,
    `{name: t, on: [active], do: [{type: shell, cwd: FOLDER, timeout: 500ms, commands:
        ['test ! -e child || exit 1; echo begun; sleep 60 & echo $! > child; wait', 'touch never']}]}`,
  );

  await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
  const run = await firstRun(tier);

  assert.deepEqual([run?.outcome, run?.exitCode, run?.outputTail], ["failed", null, "begun\n"]);
  assert.match(run?.error ?? "", /exceeded the action's timeout of 500ms/);
  assert.ok(!existsSync(join(tier.folder, "never")));
  const child = readFileSync(join(tier.folder, "child"), "utf8").trim();
  const state = (): Promise<string> => readFile(`/proc/${child}/stat`, "utf8").catch(() => "gone");
  // The limit is well below the child's own 60 seconds.
  await until(async () => /^gone$|\) Z /.test(await state()), "its child has ended", 20_000);
});

longTest(
  "a failed run is retried up to `retries` times, and its last attempt determines the outcome",
  async (t) => {
    const tier = await tierWith(
      t,
      `{name: t, on: [active], do: [{type: shell, cwd: FOLDER, retries: 2, commands:
        ['echo x >> attempts; test "$(wc -l < attempts)" -ge 2']}]}`,
    );

    await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
    const runs = await runsWhen(tier, ([newest]) => hasEnded(newest));

    assert.deepEqual(
      runs.map(({ outcome, attempts, exitCode }) => ({ outcome, attempts, exitCode })),
      [{ outcome: "succeeded", attempts: 2, exitCode: 0 }],
    );
  },
);

longTest("a throttled trigger merges the events in between into one run with the latest state", async (t) => {
  const tier = await tierWith(
    t,
    `{name: t, on: [nodes], throttle: 1500ms, do: [{type: shell, cwd: FOLDER, commands: ['echo $nodes_count >> counts']}]}`,
  );

  await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
  await runsWhen(tier, ([run]) => run !== undefined && run.outcome !== "pending");
  await Promise.all([2, 3, 4].map((at) => tier.duckctl("nodes", "add", "web", `10.0.0.${at}:80`)));
  const runs = await runsWhen(tier, (all) => all.length >= 2 && all.every(hasEnded));

  const counts = readFileSync(join(tier.folder, "counts"), "utf8").trim().split("\n");
  assert.equal(counts.at(-1), "4");
  assert.ok(runs.length < 4, `${runs.length} runs`);
  const [second, first] = runs.map((run) => Date.parse(run.startedAt));
  assert.ok((second ?? 0) - (first ?? 0) >= 1_500);
});

longTest("the runs of one trigger execute sequentially, in the order of their events", async (t) => {
  const tier = await tierWith(
    t,
    `{name: t, on: [nodes], do: [{type: shell, cwd: FOLDER, commands:
        ['mkdir lock && echo "$nodes_count" >> order && sleep 0.05 && rmdir lock']}]}`,
  );

  await Promise.all([1, 2, 3, 4, 5].map((at) => tier.duckctl("nodes", "add", "web", `10.0.0.${at}:80`)));
  const runs = await runsWhen(tier, (all) => all.length === 5 && all.every(hasEnded));

  assert.deepEqual(
    runs.map((run) => run.outcome),
    Array<string>(5).fill("succeeded"),
  );
  assert.equal(readFileSync(join(tier.folder, "order"), "utf8"), "1\n2\n3\n4\n5\n");
});

longTest(
  "a command runs as its configured user, and an unknown user fails the run with an explanation",
  async (t) => {
    if (process.getuid?.() !== 0) {
      t.skip("only root may change users");
      return;
    }
    const tier = await tierWith(
      t,
      `{name: t, on: [nodes], do: [{type: shell, user: nobody, commands: ['id -un']}]}`,
    );
    const other = await tierWith(
      t,
      `{name: t, on: [nodes], do: [{type: shell, user: no-such, commands: ['id']}]}`,
    );

    await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
    await other.duckctl("nodes", "add", "web", "10.0.0.1:80");
    const [run] = await runsWhen(tier, ([newest]) => hasEnded(newest));
    const failed = await firstRun(other);

    assert.equal(run?.outputTail, "nobody\n");
    assert.equal(failed?.outcome, "failed");
    assert.match(failed?.error ?? "", /Cannot run as user "no-such": no such account/);
  },
);

longTest("a command whose directory is missing fails with its name, and catches up later", async (t) => {
  const tier = await tierWith(
    t,
    `{name: t, on: [nodes], do: [{type: shell, cwd: FOLDER/none, commands: ['true']}]}`,
  );

  await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
  const run = await firstRun(tier);

  assert.match(run?.error ?? "", /Cannot run in cwd ".*\/none": no such directory/);
  assert.match((await tier.duckctl("triggers", "list")).out, /failed/);
  mkdirSync(join(tier.folder, "none"));
  await runsWhen(tier, ([newest]) => newest?.outcome === "succeeded");
});

longTest(
  "a run is stopped and recorded when its coordinator stops, and a new run follows after a restart",
  async (t) => {
    const tier = await tierWith(
      t,
      `{name: t, on: [nodes], do: [{type: shell, cwd: FOLDER, commands: ['echo $RUN_ID >> begun; test $(wc -l < begun) = 2 || sleep 60']}]}`,
    );
    await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
    await runsWhen(tier, ([newest]) => newest?.outcome === "started");
    await until(() => existsSync(join(tier.folder, "begun")), "the command begins");

    await tier.restart();
    const [next, run] = await runsWhen(tier, ([newest]) => hasEnded(newest));

    assert.equal(run?.outcome, "failed");
    assert.match(run?.error ?? "", /clusterduck is shutting down/);
    assert.equal(next?.outcome, "succeeded");
    assert.equal(readFileSync(join(tier.folder, "begun"), "utf8"), `${run?.id}\n${next?.id}\n`);
  },
);
