import assert from "node:assert/strict";
import { test } from "node:test";

import type { NodeState } from "../../../common/model/node.js";
import { nodeRecord } from "../../../test/support/fake-replica.js";
import { ScriptedState } from "../../../test/support/scripted-state.js";
import type { ControlContext } from "../context.js";
import { holdReasonText, ruleTextsOf } from "./explain-method.js";

const NODE = nodeRecord("web", "10.0.0.1:80");
const TOO_FEW = "recent check results on only 1 of 3 coordinators";

test("only the leader reports that there are too few votes", () => {
  const leader = holdReasonText(NODE, coordinator({ leaderId: "c1", isLeader: true }));
  const follower = holdReasonText(NODE, coordinator({ leaderId: "c1", isLeader: false }));
  const leaderless = holdReasonText(NODE, coordinator({ leaderId: null, isLeader: false }));

  assert.deepEqual(
    [leader, follower, leaderless],
    [TOO_FEW, "", "no leader is elected, so its state cannot change"],
  );
});

test("a follower whose verdict differs from the committed state names the leader", () => {
  const text = holdReasonText(NODE, coordinator({ leaderId: "c1", isLeader: false }, "down"));

  assert.equal(text, "this coordinator votes down; the leader, c1, counts the votes");
});

test("a node that is still down is shown as flapping, until its failures are old", () => {
  const script = new ScriptedState('{ web: { type: http, nodes: ["a:80", "b:80"] } }');
  for (let round = 0; round < 4; round++) script.decide("web/a:80", "healthy").decide("web/a:80", "down");
  const node = script.state.nodes.get("web/a:80");
  const textAfter = (ms) => ruleTextsOf(node, script.state, node.sinceMs + ms).join();

  assert.match(textAfter(0), /counts as flapping until .* UTC/);
  assert.doesNotMatch(textAfter(3_600_000), /counts as flapping/);
});

function coordinator(
  leadership: { readonly leaderId: string | null; readonly isLeader: boolean },
  verdict: NodeState = "healthy",
): Pick<ControlContext, "log" | "knowledge"> {
  return {
    log: { leadership: () => ({ ...leadership, term: 1 }) },
    knowledge: { holdReasonOf: () => TOO_FEW, ballotOf: () => ({ verdict }) },
  } as unknown as ControlContext;
}
