/**
 * Runs the scenarios of the failover simulation. With an IPC channel, it sends their titles and then runs each
 * requested index. Otherwise it runs those whose name contains its argument, and prints the first failure as JSON.
 */
import { inspect } from "node:util";

import { scenarios } from "../simulation/failover/scenario.js";
import "../simulation/failover/scenarios/fencing.js";
import "../simulation/failover/scenarios/lease-through-redis.js";
import "../simulation/failover/scenarios/first-primary.js";
import "../simulation/failover/scenarios/hints.js";
import "../simulation/failover/scenarios/availability.js";
import "../simulation/failover/scenarios/unattended.js";
import "../simulation/failover/scenarios/regressions.js";
import "../simulation/failover/scenarios/observation.js";
import "../simulation/failover/scenarios/rest.js";
import "../simulation/failover/scenarios/unrecorded.js";
import "../simulation/failover/scenarios/kept-data.js";

export type ScenarioResult = { readonly failure?: string; readonly note?: string };

if (process.send === undefined) {
  process.stdout.write(`${JSON.stringify(await runUntilFailure(process.argv[2] ?? ""))}\n`);
} else {
  process.on("disconnect", () => process.exit());
  process.on("message", (index: number) => void run(index).then((result) => process.send?.(result)));
  process.send(scenarios.map(({ name, isQuick }) => ({ name, isQuick })));
}

async function runUntilFailure(text: string): Promise<{ passed: number; failed?: string; failure?: string }> {
  let passed = 0;
  for (const [index, { name }] of scenarios.entries()) {
    if (!name.includes(text)) continue;
    const { failure } = await run(index);
    if (failure !== undefined) return { passed, failed: name, failure };
    passed++;
  }
  return { passed };
}

async function run(index: number): Promise<ScenarioResult> {
  const scenario = scenarios[index];
  if (scenario === undefined) return { failure: `There is no scenario ${index}` };
  try {
    const note = await scenario.run();
    return typeof note === "string" ? { note } : {};
  } catch (thrown) {
    return { failure: inspect(thrown) };
  }
}
