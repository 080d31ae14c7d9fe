import assert from "node:assert/strict";
import type { RaftCore } from "../raft/core.js";
import type { RequestId } from "../raft/message.js";
import { longTest } from "../../../test/support/effort.js";
import { ReadBarriers } from "./read-barriers.js";

const MANY = 100_000;

longTest("all pending reads share one request, which is sent again if it fails", async () => {
  const { reads, questions: requests, core } = setUp();
  const results = Array.from({ length: MANY }, () => reads.add(0));

  reads.submit(core);
  reads.onOutcome({ request: requests[0]!, kind: "failed" });
  reads.resume();
  reads.submit(core);
  reads.onOutcome({ request: requests[1]!, kind: "confirmed", index: 7 });

  assert.equal(requests.length, 2);
  assert.deepEqual(new Set(await Promise.all(results)), new Set([7]));
});

longTest(
  "a read over the limit is rejected immediately, and reads are accepted again once the others complete",
  async () => {
    const { reads, questions: requests, core } = setUp();
    const waiting = Array.from({ length: MANY }, () => reads.add(0));

    await assert.rejects(reads.add(0), { code: "OVERLOADED", message: /100000 reads are already waiting/ });
    reads.submit(core);
    reads.onOutcome({ request: requests[0]!, kind: "confirmed", index: 7 });
    await Promise.all(waiting);
    const next = reads.add(0);
    reads.submit(core);
    reads.onOutcome({ request: requests[1]!, kind: "confirmed", index: 8 });

    assert.equal(await next, 8);
  },
);

longTest("queued and in-flight reads time out, and then do not count against the limit", async () => {
  const { reads, core } = setUp();
  const inFlight = reads.add(0);
  reads.submit(core);
  const queued = reads.add(10);
  const ends = Promise.allSettled([
    inFlight,
    queued,
    ...Array.from({ length: MANY - 2 }, () => reads.add(10)),
  ]);

  reads.tick(1_010);

  const codes = (await ends).map((end) => end.status === "rejected" && (end.reason as { code: string }).code);
  assert.deepEqual(new Set(codes), new Set(["UNREACHABLE"]));
  const next = reads.add(1_010);
  reads.rejectAll(new Error("the end") as never);
  await assert.rejects(next, /the end/);
});

function setUp() {
  const reads = new ReadBarriers("c1/1", 1_000);
  const requests: RequestId[] = [];
  const core = { leaderId: "c2", readIndex: (request: RequestId) => requests.push(request) };
  return { reads, questions: requests, core: core as unknown as RaftCore };
}
