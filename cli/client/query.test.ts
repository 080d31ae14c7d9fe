import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterduckError } from "../../common/errors.js";
import type { CallOptions } from "../../common/grpc/service.js";
import { connectFailure, serverError } from "../../test/support/call-errors.js";
import { longTest } from "../../test/support/effort.js";
import { hedgedQuery } from "./query.js";

/** Simulates a hung server: the call only ends when it times out or is aborted. */
function hang({ timeoutMs = Infinity, signal }: CallOptions): Promise<never> {
  return new Promise((_resolve, reject) => {
    const end = (): void => {
      clearTimeout(timer);
      reject(new ClusterduckError("TIMED_OUT", "No answer"));
    };
    const timer = setTimeout(end, Math.min(timeoutMs, 60_000));
    signal?.addEventListener("abort", end, { once: true });
  });
}

test("if a server hangs, the next one is queried in parallel, and its response cancels the first call", async () => {
  const signals: (AbortSignal | undefined)[] = [];

  const answer = await hedgedQuery({
    servers: 2,
    send: (turn, call) => {
      signals.push(call.signal);
      return turn === 0 ? hang(call) : Promise.resolve("here");
    },
    options: { timeoutMs: 30_000 },
  });

  assert.equal(answer, "here");
  assert.deepEqual(
    signals.map((signal) => signal?.aborted),
    [true, true],
  );
});

test("a slow server can still respond while the others are queried", async () => {
  let answer: (text: string) => void = () => undefined;

  const query = hedgedQuery({
    servers: 2,
    send: (turn) => {
      if (turn === 0) return new Promise((resolve) => (answer = resolve));
      queueMicrotask(() => answer("late"));
      return Promise.reject(connectFailure());
    },
    options: undefined,
  });

  assert.equal(await query, "late");
});

longTest("a no-leader error is preferred to timeouts, whichever server is queried first", async () => {
  const noLeader = serverError("UNREACHABLE", "No leader in term 5", "Start c1");
  for (const living of [0, 2]) {
    const answer = hedgedQuery({
      servers: 3,
      send: (turn, call) => (turn === living ? Promise.reject(noLeader) : hang(call)),
      options: { timeoutMs: 2_500 },
    });

    await assert.rejects(answer, noLeader);
  }
});

test("a rejection is final, so no other server is queried", async () => {
  const turns: number[] = [];

  const answer = hedgedQuery({
    servers: 3,
    send: (turn) => {
      turns.push(turn);
      return Promise.reject(new ClusterduckError("NOT_FOUND", "There is no such node"));
    },
    options: undefined,
  });

  await assert.rejects(answer, { code: "NOT_FOUND" });
  assert.deepEqual(turns, [0]);
});
