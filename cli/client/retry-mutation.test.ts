import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterduckError } from "../../common/errors.js";
import { TransportError } from "../../common/grpc/transport-error.js";
import { connectFailure, connectionLoss, serverError } from "../../test/support/call-errors.js";
import { retryMutation } from "./retry-mutation.js";
import type { RetriedMutation } from "./retry-mutation.js";

const REFUSED = () => connectFailure();
const BROKEN = () => connectionLoss();
const NO_QUORUM = () => serverError("UNREACHABLE", "No leader", "Start those");

/** Fakes servers that return the given results in order: an error, or success. */
function setUp(answers: readonly (ClusterduckError | "done")[], changes: Partial<RetriedMutation> = {}) {
  const ids: (string | undefined)[] = [];
  const turns = { count: 0, questions: 0 };
  const mutation: RetriedMutation = {
    attempt: async ({ requestId }) => {
      ids.push(requestId);
      const answer = answers[ids.length - 1] ?? "done";
      if (answer === "done") return answer;
      throw answer;
    },
    hasRequestId: true,
    servers: 3,
    next: () => void turns.count++,
    deduplicates: async () => {
      turns.questions++;
      return true;
    },
    leaderStatus: async () => "hasLeader",
    options: { timeoutMs: 5_000 },
    ...changes,
  };
  return { ids, turns, answer: () => retryMutation(mutation) };
}

test("a mutation whose connection broke is retried at the next server with the same request id", async () => {
  const { ids, turns, answer } = setUp([BROKEN(), REFUSED(), BROKEN(), "done"]);

  assert.equal(await answer(), "done");

  assert.match(ids[0] ?? "", /^[0-9A-Z]{26}$/);
  assert.deepEqual(new Set(ids).size, 1);
  assert.deepEqual([ids.length, turns.count, turns.questions], [4, 3, 1]);
});

test("a mutation is retried during a long election, because nothing has been applied yet", async () => {
  const electing = new ClusterduckError("NOT_LEADER", "An election is under way", { hint: "Ask again" });
  const { turns, answer } = setUp([electing, electing, electing, electing, "done"]);

  assert.equal(await answer(), "done");
  assert.equal(turns.questions, 0);
});

test("a mutation fails immediately if no server is reachable or has a quorum", async () => {
  const unreachable = setUp([REFUSED(), REFUSED(), REFUSED()]);
  await assert.rejects(unreachable.answer(), { code: "UNREACHABLE", message: /ECONNREFUSED/ });
  assert.equal(unreachable.ids.length, 3);

  const alone = setUp([NO_QUORUM(), REFUSED(), REFUSED()]);
  await assert.rejects(alone.answer(), { code: "UNREACHABLE", message: "No leader" });
  assert.equal(alone.ids.length, 3);

  const lost = setUp([NO_QUORUM()], { leaderStatus: async () => "no-majority" });
  await assert.rejects(lost.answer(), { code: "UNREACHABLE", message: "No leader" });
  assert.equal(lost.ids.length, 1);
});

test("a partitioned or removed server is skipped", async () => {
  const removed = new ClusterduckError("NOT_LEADER", "c1 was removed", { hint: "Ask another" });
  for (const first of [NO_QUORUM(), removed]) {
    const { ids, turns, answer } = setUp([first, "done"], { servers: 2 });
    assert.equal(await answer(), "done");
    assert.deepEqual([ids.length, turns.count, turns.questions], [2, 1, 0]);
  }
  // This is safe without a request id too, because nothing was applied.
  const { ids, answer } = setUp([NO_QUORUM(), "done"], { servers: 2, hasRequestId: false });
  assert.equal(await answer(), "done");
  assert.deepEqual(ids, [undefined, undefined]);
});

test("after a no-leader error, the mutation is sent only to a server that has a leader", async () => {
  const electing = new ClusterduckError("NOT_LEADER", "An election is under way", { hint: "Ask again" });
  let outlookCalls = 0;
  const { ids, turns, answer } = setUp([electing, "done"], {
    leaderStatus: async () => (++outlookCalls > 4 ? "hasLeader" : "electing"),
  });
  assert.equal(await answer(), "done");
  assert.deepEqual([ids.length, turns.count], [2, 5]);

  const never = setUp([electing], {
    leaderStatus: async () => {
      throw new ClusterduckError("TIMED_OUT", "No answer from s in time");
    },
    options: { timeoutMs: 700 },
  });
  await assert.rejects(never.answer(), { code: "NOT_LEADER" });
  assert.equal(never.ids.length, 1);
});

test("a mutation that times out has an unknown outcome, unless it was never sent", async () => {
  const late = () =>
    new TransportError("TIMED_OUT", "No response from s in time", { isSent: true, reason: "silent" });
  const { answer } = setUp([late()], { options: { timeoutMs: 100 } });
  await assert.rejects(answer(), {
    code: "OUTCOME_UNKNOWN",
    message: "No response from s in time: the change may or may not have been applied",
    hint: /duckctl events/,
  });

  const unsent = new TransportError("TIMED_OUT", "Timed out", { isSent: false, reason: "silent" });
  await assert.rejects(setUp([unsent], { options: { timeoutMs: 100 } }).answer(), { code: "TIMED_OUT" });
});

test("a mutation is not resent if the coordinators cannot deduplicate it", async () => {
  for (const changes of [{ deduplicates: async () => false }, { hasRequestId: false }]) {
    const { ids, answer } = setUp([BROKEN(), "done"], changes);
    await assert.rejects(answer(), { code: "OUTCOME_UNKNOWN", message: /may or may not have been applied/ });
    assert.equal(ids.length, 1);
  }
});

test("the response to a retry is returned, and without one in time the outcome is unknown", async () => {
  const conflict = new ClusterduckError("CONFLICT", "It is there already");
  await assert.rejects(setUp([BROKEN(), conflict]).answer(), { code: "CONFLICT" });
  const left = setUp([BROKEN(), NO_QUORUM()], {
    leaderStatus: async () => "no-majority",
    options: { timeoutMs: 700 },
  });
  await assert.rejects(left.answer(), { code: "OUTCOME_UNKNOWN" });

  const never = setUp(Array.from({ length: 100 }, BROKEN), { options: { timeoutMs: 700 } });
  await assert.rejects(never.answer(), { code: "OUTCOME_UNKNOWN" });
  assert.ok(never.ids.length > 3 && never.ids.length < 20);
});

test("whether a change without an id is repeated depends on neither the message nor the hint", async () => {
  const outcomeAfter = (first: ClusterduckError): Promise<unknown> =>
    setUp([first, "done"], { hasRequestId: false })
      .answer()
      .catch((thrown: ClusterduckError) => thrown.code);

  for (const message of ["connect ECONNREFUSED", "read ECONNRESET", "no connection in time", ""]) {
    for (const hint of [{}, { hint: "Try again" }]) {
      const failure = (isSent: boolean) =>
        new TransportError("UNREACHABLE", message, { isSent, reason: "other", ...hint });

      assert.equal(await outcomeAfter(failure(true)), "OUTCOME_UNKNOWN");
      assert.equal(await outcomeAfter(serverError("TIMED_OUT", message, hint.hint)), "OUTCOME_UNKNOWN");
      assert.equal(await outcomeAfter(failure(false)), "done");
      assert.equal(await outcomeAfter(serverError("UNREACHABLE", message, hint.hint)), "done");
    }
  }
});

test("Ctrl-C stops the retries", async () => {
  const stop = new AbortController();
  const { ids, answer } = setUp([BROKEN()], {
    options: { signal: stop.signal },
    next: () => stop.abort(),
    deduplicates: async () => {
      throw new ClusterduckError("STOPPING", "The call was cancelled");
    },
  });
  await assert.rejects(answer(), { code: "STOPPING" });
  assert.equal(ids.length, 1);
});
