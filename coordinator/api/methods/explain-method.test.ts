import assert from "node:assert/strict";
import { test } from "node:test";

import type { NodeState } from "../../../common/model/node.js";
import { nodeRecord } from "../../../test/support/fake-replica.js";
import type { ControlContext } from "../context.js";
import { holdWords } from "./explain-method.js";

const NODE = nodeRecord("web", "10.0.0.1:80");
const TOO_FEW = "recent check results on only 1 of 3 coordinators";

test("only the leader, which has the votes, says that there are too few", () => {
  const leader = holdWords(NODE, coordinator({ leaderId: "c1", isLeader: true }));
  const follower = holdWords(NODE, coordinator({ leaderId: "c1", isLeader: false }));
  const lonely = holdWords(NODE, coordinator({ leaderId: null, isLeader: false }));

  assert.deepEqual(
    [leader, follower, lonely],
    [TOO_FEW, "", "no leader is elected, so its state cannot change"],
  );
});

test("a follower that finds a node in another state says who decides", () => {
  const words = holdWords(NODE, coordinator({ leaderId: "c1", isLeader: false }, "down"));

  assert.equal(words, "this coordinator votes down; the leader, c1, counts the votes");
});

function coordinator(
  leadership: { readonly leaderId: string | null; readonly isLeader: boolean },
  verdict: NodeState = "healthy",
): Pick<ControlContext, "log" | "knowledge"> {
  return {
    log: { leadership: () => ({ ...leadership, term: 1 }) },
    knowledge: { holdOf: () => TOO_FEW, ballotOf: () => ({ verdict }) },
  } as unknown as ControlContext;
}
