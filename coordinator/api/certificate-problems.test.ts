import assert from "node:assert/strict";
import { test } from "node:test";

import type { ConditionRecord } from "../state/model.js";
import { certificateProblems } from "./certificate-problems.js";

const DAY_MS = 86_400_000;

test("the status tells of agents' and other coordinators' certificates that end", () => {
  const ending = { kind: "ending", coordinator: "", endsAtMs: 13 * DAY_MS } as const;
  const conditions: readonly ConditionRecord[] = [
    { ...ending, certificate: 'member "c1"', coordinator: "c1" },
    { ...ending, certificate: 'member "c2"', coordinator: "c2" },
    { ...ending, certificate: 'agent "a1"', agent: "a1", endsAtMs: 8 * DAY_MS },
  ];
  const state = { conditions: new Map(conditions.entries()), joinedAgents: new Map() };

  const problems = certificateProblems({
    replica: { state },
    coordinatorId: "c1",
    clock: { wallMs: () => 10 * DAY_MS },
  } as never);

  assert.deepEqual(
    problems.map(({ severity, subject, message }) => `${severity}: ${subject}: ${message}`),
    [
      'warning: coordinator c2: The certificate of member "c2" ends in 3d',
      'error: agent a1: The certificate of agent "a1" ended 2d ago',
    ],
  );
});
