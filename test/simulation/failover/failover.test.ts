/**
 * Redis servers, their local agents and three coordinators, under faults of every kind. SEEDS=10000 runs more seeds;
 * SEED=7 replays one with its events: SEED=7 node --import tsx --test test/simulation/failover/failover.test.ts
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { after, test } from "node:test";

import { quickIf } from "../../support/effort.js";
import type { ScenarioResult } from "../../support/failover-scenarios-program.js";
import { testProgram } from "../../support/test-program.js";
import type { ScenarioTitle } from "./scenario.js";

const seed = process.env["SEED"];
if (seed === undefined) await defineScenarioTests();
else
  test(`seed ${seed} breaks no rule`, async () => {
    const { runFailoverSeed } = await import("./run.js");
    await runFailoverSeed(Number(seed), (line) => process.stdout.write(`${line}\n`));
  });

/** The scenarios run in a child process, because the async hooks of node:test slow down every promise. */
async function defineScenarioTests(): Promise<void> {
  const child = spawn(
    process.execPath,
    ["--enable-source-maps", ...testProgram("failover-scenarios-program")],
    {
      stdio: ["ignore", "inherit", "inherit", "ipc"],
    },
  );
  const exited = once(child, "exit");
  const receive = async <Message>(): Promise<Message> => {
    const [message] = await Promise.race([
      once(child, "message"),
      exited.then(([code, signal]) => assert.fail(`the simulation exited with ${code ?? signal}`)),
    ]);
    return message;
  };
  const titles = await receive<ScenarioTitle[]>();
  after(async () => {
    child.kill();
    await exited;
  });

  for (const [index, { name, isQuick }] of titles.entries())
    quickIf(isQuick)(name, async (context) => {
      child.send(index);
      const { failure, note } = await receive<ScenarioResult>();

      if (failure !== undefined) assert.fail(failure);
      if (note !== undefined) context.diagnostic(note);
    });
}
