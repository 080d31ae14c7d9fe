import assert from "node:assert/strict";
import { test } from "node:test";

import { parseCertificates } from "../../../../common/tls/certificate.js";
import { createAuthority } from "../../../../common/tls/issue.js";
import type { ConditionRecord } from "../../../state/tier/model.js";
import { ownCertificateProblems, peerCertificateProblems } from "./certificate-problems.js";

const DAY_MS = 86_400_000;

test("the status reports expiring certificates of agents and other coordinators", () => {
  const ending = { kind: "ending", coordinator: "", endsAtMs: 13 * DAY_MS } as const;
  const conditions: readonly ConditionRecord[] = [
    { ...ending, certificate: 'member "c1"', coordinator: "c1" },
    { ...ending, certificate: 'member "c2"', coordinator: "c2" },
    { ...ending, certificate: 'agent "a1"', agent: "a1", endsAtMs: 8 * DAY_MS },
  ];
  const state = { conditions: new Map(conditions.entries()), joinedAgents: new Map() };

  const problems = peerCertificateProblems({
    replica: { state },
    coordinatorId: "c1",
    tier: { members: () => [] },
    clock: { wallMs: () => 10 * DAY_MS },
  } as never);

  assert.deepEqual(
    problems.map(({ severity, subject, message }) => `${severity}: ${subject}: ${message}`),
    [
      'warning: coordinator c2: The certificate of member "c2" expires in 3d',
      'error: agent a1: The certificate of agent "a1" expired 2d ago',
    ],
  );
});

test("an agent that joined with a token but now has a CA's certificate is told to renew that", () => {
  const condition = {
    kind: "ending",
    coordinator: "",
    certificate: 'agent "a1"',
    agent: "a1",
    endsAtMs: DAY_MS,
  };
  const hintWith = (joinedEndsAtMs: number): string | undefined =>
    peerCertificateProblems({
      replica: {
        state: {
          conditions: new Map([["", condition]]),
          joinedAgents: new Map([["a1", [{ endsAtMs: joinedEndsAtMs }]]]),
        },
      },
      tier: { members: () => [] },
      clock: { wallMs: () => 0 },
    } as never)[0]?.hint;

  assert.match(hintWith(-DAY_MS) ?? "", /duckctl tls renew/);
  assert.match(hintWith(DAY_MS) ?? "", /duckctl agents add a1/);
});

test("a clock that is behind is one problem, and renewal is advised only for a certificate that has expired", async () => {
  const { cert } = await createAuthority({ cluster: "test", wallMs: 100 * DAY_MS });
  const [own] = parseCertificates(cert, "the test");
  const problemsAt = (wallMs: number): readonly string[] =>
    ownCertificateProblems({
      replica: { state: { conditions: new Map() } },
      coordinatorId: "c1",
      tls: { material: { own, authorities: [own] }, wallMs: () => wallMs },
    } as never).map(({ message, hint }) => `${message} | ${hint}`);

  const [behind = "", ...more] = problemsAt(own.notBeforeMs - 7_200_000);
  const [expired = ""] = problemsAt(own.notAfterMs + 7_200_000);

  assert.match(behind, /^Its clock is probably behind: it shows 1970-.* \| Correct the clock/);
  assert.deepEqual([behind.includes("renew"), more], [false, []]);
  assert.match(
    expired,
    /expired 2h ago; the coordinator's clock shows .* \| If .* correct the clock .* duckctl tls renew/,
  );
});
