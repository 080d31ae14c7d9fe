import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterduckError } from "../../common/errors.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { connectFailure, connectionLoss, serverError } from "../../test/support/call-errors.js";
import type { Leadership } from "../log/replicated-log.js";
import type { TierCalls } from "./member-clients.js";
import { withLeader } from "./with-leader.js";
import type { LeaderCall } from "./with-leader.js";

/** A fake log whose leader, and whose responses to calls, the test sets. */
class Harness {
  readonly clock = new VirtualClock();
  readonly asked: string[] = [];
  answers: Readonly<Record<string, (signal: AbortSignal) => Promise<string>>> = {};
  isQuorumLost = false;
  #leaderId: string | null;
  readonly #listeners = new Set<(now: Leadership) => void>();

  constructor(leaderId: string | null) {
    this.#leaderId = leaderId;
  }

  lead(leaderId: string | null): void {
    this.#leaderId = leaderId;
    for (const listener of [...this.#listeners]) listener(this.#leadership());
  }

  call(changes: Partial<LeaderCall<string>> = {}): Promise<string> {
    let asking = "";
    return withLeader(
      {
        log: {
          leadership: () => this.#leadership(),
          onLeadership: (listener) => {
            this.#listeners.add(listener);
            return () => this.#listeners.delete(listener);
          },
        },
        clients: {
          to: (id) => {
            asking = id;
            return {} as TierCalls;
          },
        },
        clock: this.clock,
        watch: {
          noLeader: () => new ClusterduckError("UNREACHABLE", "No leader"),
          isQuorumLost: () => this.isQuorumLost,
        },
      },
      {
        local: async () => "here",
        remote: (_leader, signal) => {
          this.asked.push(asking);
          return this.answers[asking]?.(signal) ?? Promise.resolve(`by ${asking}`);
        },
        isRepeatable: false,
        isChange: true,
        leaderWaitMs: 4_000,
        signal: new AbortController().signal,
        ...changes,
      },
    );
  }

  #leadership(): Leadership {
    return { leaderId: this.#leaderId, term: 1, isLeader: this.#leaderId === "c1" };
  }
}

const fails =
  (code: "NOT_LEADER" | "UNREACHABLE" | "NOT_FOUND", message: string) => async (): Promise<string> => {
    throw new ClusterduckError(code, message);
  };

test("a call runs locally on the leader, and a follower forwards it", async () => {
  assert.equal(await new Harness("c1").call(), "here");
  assert.equal(await new Harness("c2").call(), "by c2");
});

test("a call waits for an election, and fails clearly if no leader is elected in time", async () => {
  const harness = new Harness(null);
  const answer = harness.call();
  await harness.clock.advance(1_500);
  harness.lead("c3");
  await harness.clock.advance(200);
  assert.equal(await answer, "by c3");

  const never = assert.rejects(new Harness(null).call({ leaderWaitMs: 0 }), {
    code: "UNREACHABLE",
    message: "No leader",
  });
  await never;
});

test("a call fails immediately if the quorum is lost", async () => {
  const harness = new Harness(null);
  harness.isQuorumLost = true;

  await assert.rejects(harness.call(), { code: "UNREACHABLE", message: "No leader" });

  assert.equal(harness.clock.monotonicMs(), new VirtualClock().monotonicMs());
});

test("after NOT_LEADER or a failure to connect, the call is retried on the next leader", async () => {
  for (const refuse of [
    fails("NOT_LEADER", "Not the leader any more"),
    () => Promise.reject(connectFailure()),
  ]) {
    const harness = new Harness("c2");
    harness.answers = { c2: refuse };
    const answer = harness.call();
    await harness.clock.advance(50);
    harness.lead("c3");
    await harness.clock.advance(200);
    assert.equal(await answer, "by c3");
  }
});

test("if the leader is lost during a call, a change is not retried but a query is", async () => {
  const harness = new Harness("c2");
  harness.answers = { c2: () => Promise.reject(connectionLoss()) };
  await assert.rejects(harness.call(), {
    code: "OUTCOME_UNKNOWN",
    message: /"c2", became unavailable .* may or may not have been applied/,
  });
  assert.deepEqual(harness.asked, ["c2"]);

  const query = harness.call({ isRepeatable: true, isChange: false });
  await harness.clock.advance(50);
  harness.lead("c3");
  await harness.clock.advance(200);
  assert.equal(await query, "by c3");
});

test("a leader that reports an unreachable server is not called unavailable", async () => {
  const harness = new Harness("c2");
  harness.answers = { c2: () => Promise.reject(serverError("UNREACHABLE", "Cannot reach Redis")) };

  await assert.rejects(harness.call(), {
    code: "OUTCOME_UNKNOWN",
    message: /"c2", did not confirm this change \(Cannot reach Redis\)/,
  });
});

test("a call to a stalled leader is abandoned once another is elected", async () => {
  const harness = new Harness("c2");
  harness.answers = {
    c2: (signal) =>
      new Promise((_resolve, reject) =>
        signal.addEventListener("abort", () => reject(signal.reason as Error)),
      ),
  };
  const change = assert.rejects(harness.call(), { message: /may or may not have been applied/ });
  const query = harness.call({ isRepeatable: true, isChange: false });
  await harness.clock.advance(2_000);
  harness.lead("c3");
  await harness.clock.advance(1_500);

  await change;
  assert.equal(await query, "by c3");
});

test("a local call is abandoned when this leader loses its quorum", async () => {
  const harness = new Harness("c1");
  const change = assert.rejects(harness.call({ local: () => new Promise(() => undefined) }), {
    code: "OUTCOME_UNKNOWN",
    message: /"c1", became unavailable .* may or may not have been applied/,
  });
  await harness.clock.advance(1_000);
  harness.lead(null);
  await harness.clock.advance(1_500);

  await change;
});

test("a call is not abandoned if its leader is quickly re-elected", async () => {
  const harness = new Harness("c1");
  let answer = (_text: string): void => undefined;
  const change = harness.call({ local: () => new Promise((resolve) => (answer = resolve)) });
  harness.lead(null);
  await harness.clock.advance(500);
  harness.lead("c1");
  await harness.clock.advance(5_000);
  answer("late");

  assert.equal(await change, "late");
});

test("an idempotent change is retried on the next leader, and its outcome is unknown if there is none", async () => {
  const harness = new Harness("c2");
  harness.answers = { c2: () => Promise.reject(connectionLoss()) };
  const repeated = harness.call({ isRepeatable: true });
  await harness.clock.advance(50);
  harness.lead("c3");
  await harness.clock.advance(200);
  assert.equal(await repeated, "by c3");
  assert.deepEqual(harness.asked, ["c2", "c3"]);

  harness.lead("c2");
  const lost = assert.rejects(harness.call({ isRepeatable: true }), {
    code: "OUTCOME_UNKNOWN",
    message: /"c2", became unavailable .* may or may not have been applied/,
  });
  await harness.clock.advance(50);
  harness.lead(null);
  await harness.clock.advance(5_000);
  await lost;
});

test("conclude is told about a lost attempt before a later attempt's outcome is returned", async () => {
  for (const isRefused of [false, true]) {
    const harness = new Harness("c2");
    const refused = fails("NOT_FOUND", "There is no such node");
    harness.answers = {
      c2: fails("UNREACHABLE", "Connection dropped"),
      ...(isRefused ? { c3: refused } : {}),
    };
    const concluded: boolean[] = [];
    const conclude = async (_end: unknown, wasLost: boolean): Promise<void> => void concluded.push(wasLost);
    const call = harness.call({ isRepeatable: true, conclude });
    const ended = isRefused
      ? assert.rejects(call, { code: "NOT_FOUND" })
      : call.then((answer) => assert.equal(answer, "by c3"));
    await harness.clock.advance(50);
    harness.lead("c3");
    await harness.clock.advance(200);

    await ended;
    assert.deepEqual(concluded, [true]);
  }
});

test("the outcome is unknown if conclude fails", async () => {
  const harness = new Harness("c2");
  const conclude = fails("UNREACHABLE", "No leader");

  await assert.rejects(
    harness.call({ isRepeatable: true, conclude: () => conclude().then(() => undefined) }),
    {
      code: "OUTCOME_UNKNOWN",
    },
  );
});
