import assert from "node:assert/strict";
import { test } from "node:test";
import type { RaftCore } from "../raft/core.js";
import { ProposalQueue } from "./proposals.js";

const MANY = 200_000;

test("any number of proposals that a new leader overwrote are retried in order", async () => {
  const proposals = new ProposalQueue("c1/1", { maxPendingBytes: Infinity, timeoutMs: 1_000 });
  const core = fakeLeader(1);
  const results = Array.from({ length: MANY }, () => proposals.add(new Uint8Array(0), 0));

  proposals.submit(core.asCore());
  core.commit = MANY;
  core.term = 2;
  proposals.settle(core.asCore());
  proposals.submit(core.asCore());
  core.commit = 2 * MANY;
  proposals.settle(core.asCore());

  const positions = await Promise.all(results);
  assert.deepEqual(positions[0], { index: MANY + 1, term: 2 });
  assert.ok(positions.every(({ index }, at) => index === MANY + 1 + at));
});

/** A fake Raft core that is always the leader, and whose term the test can change. */
function fakeLeader(term: number) {
  let last = 0;
  const core = {
    role: "leader",
    term,
    commit: 0,
    propose: (payloads: readonly Uint8Array[]) => {
      const first = { index: last + 1, term: core.term };
      last += payloads.length;
      return { isAccepted: true, first };
    },
    termAt: () => core.term,
    asCore: (): RaftCore => core as unknown as RaftCore,
  };
  return core;
}
