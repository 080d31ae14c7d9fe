import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../common/config/load.js";
import { unattendedChange } from "./config-change.js";

const agent = (keys: string) => parseConfigText(`agent: {${keys}}`, "/agent.yaml", {}).agent;

test("an unattended reload restarts no agent that fences a server, and never changes an agent's identity", () => {
  const [before, after] = [agent("zone: a"), agent("zone: b, exec_checks: {c: [echo]}")];

  assert.deepEqual(unattendedChange(before, after, { isRestartRisky: false }), {
    config: after,
    restartKeys: [],
  });
  assert.deepEqual(unattendedChange(before, after, { isRestartRisky: true }), {
    config: agent("zone: b"),
    restartKeys: ["agent.exec_checks"],
  });
  assert.deepEqual(unattendedChange(before, agent("state_dir: /b"), { isRestartRisky: false }), {
    config: before,
    restartKeys: ["agent.state_dir"],
  });
});
