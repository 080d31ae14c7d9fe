/** The named scenarios: Redis servers, their local agents and three coordinators. TRACE=1 prints their events. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { after } from "node:test";

import { quickIf } from "../../support/effort.js";
import type { ScenarioResult } from "../../support/failover-scenarios-program.js";
import { testProgram } from "../../support/test-program.js";
import type { ScenarioTitle } from "./scenario.js";

await defineScenarioTests();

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
