import { test } from "node:test";

import { SCENARIOS } from "../support/sentinel-suite/scenarios.js";
import { play, startStages } from "../support/sentinel-suite/stage.js";

test("the scenarios from Redis Sentinel's test suite pass", async (t) => {
  const stageFor = await startStages(t);
  for (const scenario of SCENARIOS)
    await t.test(scenario.name, async (context) => play(scenario, await stageFor(scenario, context)));
});
