import assert from "node:assert/strict";
import { test } from "node:test";
import { NOW_MS, aServer, aStatus, aView, anAgent } from "../../../test/support/failover-views.js";
import { identityFailure, identityProblems, withoutDuplicates } from "./identity.js";

test("a server is trusted only if its agent reports it, or if it is known while that agent is away", () => {
  const stopped = anAgent({ runId: "run", state: "unable", endedMs: NOW_MS });
  const unheard = anAgent({ reportedMs: -Infinity, awaitedSinceMs: NOW_MS - 2_000 });
  const stranger = { runId: "other", replicationId: "other", isLinkUp: true };
  for (const [why, agent, status, isTrusted] of [
    ["reported", anAgent({ runId: "other" }), stranger, true],
    ["not reported", anAgent({ runId: "run" }), stranger, false],
    ["replaced by a newer process", anAgent({ runId: "new" }), {}, false],
    ["new while the agent is stopped", stopped, stranger, false],
    ["new after a coordinator restart", unheard, stranger, false],
    ["committed", unheard, {}, true],
    ["in sync while the agent is stopped", stopped, { runId: "new", isLinkUp: true }, true],
    ["fenced for long while the agent is stopped", stopped, { runId: "new", role: "fenced" }, true],
    [
      "fenced just now, and no agent will report it",
      stopped,
      { runId: "new", role: "fenced", uptimeMs: 2_000 },
      true,
    ],
    [
      "fenced just now, and its agent may still report",
      unheard,
      { runId: "new", role: "fenced", uptimeMs: 2_000 },
      false,
    ],
    [
      "fenced just now, and its agent has not reported since a rename",
      anAgent({ reportedMs: -Infinity, awaitedSinceMs: NOW_MS - 60_000 }),
      { runId: "new", role: "fenced", uptimeMs: 2_000 },
      true,
    ],
    [
      "fenced, and not the agent's server",
      anAgent({ runId: "run" }),
      { runId: "new", role: "fenced" },
      false,
    ],
    ["a former primary with our history", stopped, { runId: "new", role: "primary" }, true],
    ["a primary with another history", stopped, { ...stranger, role: "primary" }, false],
    ["old agent", anAgent(), stranger, true],
    ["no agent", null, stranger, true],
  ]) {
    const failure = identityFailure(aView([]), { addr: "b:1", agent, lastRunId: "" }, aStatus(status));

    assert.equal(failure === null, isTrusted, why);
  }
});

test("the second address of a server is ignored and reported, and the primary keeps its own", () => {
  const probed = [
    aServer("name:1", { runId: "x" }),
    aServer("a:1", { runId: "x" }),
    aServer("b:1", { runId: "y" }),
  ];

  const servers = withoutDuplicates(probed, ["a:1"]);

  assert.deepEqual(
    servers.map(({ status }) => status !== null),
    [false, true, true],
  );
  assert.match(identityProblems(aView(servers))[0].message, /name:1.*same Redis server as a:1/);
});

test("a second address that has not joined never displaces the node that has", () => {
  const probed = [aServer("a:1", { runId: "x" }, { isForeign: true }), aServer("b:1", { runId: "x" })];

  const [problem] = identityProblems(aView(withoutDuplicates(probed, [])));

  assert.match(problem.hint, /nodes remove cache a:1/);
});
