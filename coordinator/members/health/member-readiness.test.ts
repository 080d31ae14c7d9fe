import assert from "node:assert/strict";
import { test } from "node:test";
import type { LogStatus } from "../../log/replicated-log.js";
import { MemberReadiness } from "./member-readiness.js";

test("a member is ready once it has caught up, votes, and was reached by any other voter", async () => {
  const self = { id: "c1", role: "learner", address: "c1.test:9910" };
  const other = { id: "c2", role: "voter" };
  const transport = { hasAcceptedStream: false };
  let barriers = 0;
  const readiness = new MemberReadiness({
    id: "c1",
    log: {
      leadership: () => ({ leaderId: "c2", term: 2, isLeader: false }),
      status: () => ({ members: [self, other] }) as unknown as LogStatus,
    },
    replica: { readBarrier: async () => assert.ok(++barriers > 1) },
    transport,
    clock: { sleep: async () => assert.match(readiness.problem() ?? "", /has not caught up/) },
  });

  await readiness.catchUp(new AbortController().signal);

  assert.equal(barriers, 2);
  assert.match(readiness.problem() ?? "", /learner/);
  self.role = "voter";
  assert.match(readiness.problem() ?? "", /reached it at c1\.test:9910/);
  other.role = "learner";
  assert.equal(readiness.problem(), null);
  other.role = "voter";
  transport.hasAcceptedStream = true;
  assert.equal(readiness.problem(), null);
});
