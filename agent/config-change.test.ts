import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../common/config/load.js";
import { unattendedChange } from "./config-change.js";

const agent = (keys: string) => parseConfigText(`agent: {${keys}}`, "/agent.yaml", {}).agent;

test("an unattended reload restarts no agent that fences a server, and never changes an agent's identity", () => {
  const [before, after] = [agent("zone: a"), agent("zone: b, exec_checks: {c: [echo]}")];

  assert.deepEqual(unattendedChange(before, after, { isFencing: false }), { config: after, restartKeys: [] });
  assert.deepEqual(unattendedChange(before, after, { isFencing: true }), {
    config: agent("zone: b"),
    restartKeys: ["agent.exec_checks"],
  });
  assert.deepEqual(unattendedChange(before, agent("state_dir: /b"), { isFencing: false }), {
    config: before,
    restartKeys: ["agent.state_dir"],
  });
});
