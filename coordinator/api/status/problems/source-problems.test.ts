import assert from "node:assert/strict";
import { test } from "node:test";
import type { ControlContext } from "../../context.js";
import { sourceProblems } from "./source-problems.js";

test("a container's loopback address is a problem only if an agent runs on another host", () => {
  const problems = [{ message: "bad label" }, { message: "loopback", needsOtherHosts: true }];
  const messagesWith = (networkIdentity: string) => {
    const sessions = [
      { id: "a1", isConnected: true, networkIdentity: "here" },
      { id: "a2", isConnected: false, networkIdentity },
    ];
    const context = {
      fleet: { sessions: () => sessions },
      declarations: { sourceProblemsOf: () => problems },
    };
    return sourceProblems(context as unknown as ControlContext).map(({ message }) => message);
  };

  assert.deepEqual(messagesWith("here"), ["bad label"]);
  assert.deepEqual(messagesWith("elsewhere"), ["bad label", "loopback"]);
});
