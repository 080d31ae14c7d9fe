import assert from "node:assert/strict";
import { test } from "node:test";

import { StateMachine } from "../state/machine.js";
import { newRun } from "../state/new-run.js";
import type { ControlContext } from "./context.js";
import { runProblems } from "./problems.js";

test("a run that keeps failing is a problem before its last attempt", () => {
  const event = {
    type: "active",
    cluster: "web",
    index: 7,
    atMs: 0,
    activeAddrs: [],
    allAddrs: [],
    node: null,
  } as const;
  const toldAfter = (attempts: number): readonly unknown[] => {
    const run = { ...newRun({ id: "7.0", trigger: "hook" }, event, 0), attempts, error: "refused" };
    const state = { ...new StateMachine().view, runs: new Map([[run.id, run]]) };
    return runProblems({ replica: { state } } as unknown as ControlContext).map(({ message }) => message);
  };

  assert.deepEqual([toldAfter(2), toldAfter(3)], [[], ["Run 7.0 keeps failing: refused"]]);
});
