import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterduckError } from "../../common/errors.js";
import { silentLogger } from "../../common/logging/logger.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { StreamSession } from "./stream-session.js";
import { CoordinatorStream } from "./stream.js";
import type { StreamHandlers } from "./stream.js";

test("after a long outage, a single refusal is retried within seconds", async () => {
  const clock = new VirtualClock();
  const stopping = new AbortController();
  const attemptsMs: number[] = [];
  let refusedAtMs = Infinity;
  const stream = new CoordinatorStream({
    address: "127.0.0.1:7400",
    // oxlint-disable-next-line require-yield
    connect: async function* () {
      const nowMs = clock.monotonicMs();
      attemptsMs.push(nowMs);
      if (nowMs < 60_000 || refusedAtMs < Infinity)
        throw new ClusterduckError("UNREACHABLE", "nobody listens");
      refusedAtMs = nowMs;
      throw new ClusterduckError("PERMISSION_DENIED", "not over this port");
    },
    handlers: {
      hello: () => ({}),
      services: () => null,
      catalog: () => null,
      onAssignment: () => undefined,
    } as unknown as StreamHandlers,
    clock,
    // Selects the longest backoff.
    random: () => 1,
    logger: silentLogger,
  });
  const running = stream.run(stopping.signal);

  await clock.advance(200_000);
  stopping.abort();
  await clock.advance(1);
  await running;

  const next = attemptsMs.find((atMs) => atMs > refusedAtMs) ?? Infinity;
  assert.ok(next - refusedAtMs <= 5_000, `${next - refusedAtMs} ms`);
});

test("a connection that opened late has the whole timeout for its welcome", async () => {
  const clock = new VirtualClock();
  const session = new StreamSession({ clock, signal: new AbortController().signal, hello: {} } as never);
  const requests = session.requests();

  await clock.advance(29_000);
  await requests.next();
  await clock.advance(29_000);
  assert.equal(session.signal.aborted, false);
  await clock.advance(2_000);
  assert.equal(session.failure?.code, "TIMED_OUT");
});
