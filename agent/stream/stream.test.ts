import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterduckError } from "../../common/errors.js";
import type { ErrorCode } from "../../common/errors.js";
import { silentLogger } from "../../common/logging/logger.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { StreamSession } from "./stream-session.js";
import { CoordinatorStream } from "./stream.js";
import type { StreamHandlers } from "./stream.js";
import { attachLeaseStream } from "../../test/support/lease-stream.js";

/** The times of an agent's attempts to connect in 200 s, if each fails as `errorAt` says and the backoff is at its longest. */
async function attemptsOf(errorAt: (nowMs: number) => ErrorCode, { fencesRedis = false } = {}) {
  const clock = new VirtualClock();
  const stopping = new AbortController();
  const attemptsMs: number[] = [];
  const stream = new CoordinatorStream({
    address: "127.0.0.1:7400",
    // oxlint-disable-next-line require-yield
    connect: async function* () {
      attemptsMs.push(clock.monotonicMs());
      throw new ClusterduckError(errorAt(clock.monotonicMs()), "no stream");
    },
    handlers: {
      hello: () => ({}),
      onSession: (session: StreamSession) =>
        attachLeaseStream(
          session,
          fencesRedis ? { nodes: [{ node: { cluster: "cache", addr: "a:6379" } }] } : null,
        ),
      onAssignment: () => undefined,
    } as unknown as StreamHandlers,
    clock,
    random: () => 1,
    logger: silentLogger,
  });
  const running = stream.run(stopping.signal);
  await clock.advance(200_000);
  stopping.abort();
  await clock.advance(1);
  await running;
  return attemptsMs;
}

test("after a long outage, a single refusal is retried within seconds", async () => {
  let refusedAtMs = Infinity;
  const attemptsMs = await attemptsOf((nowMs) => {
    if (nowMs < 60_000 || refusedAtMs < Infinity) return "UNREACHABLE";
    refusedAtMs = nowMs;
    return "PERMISSION_DENIED";
  });

  const next = attemptsMs.find((atMs) => atMs > refusedAtMs) ?? Infinity;
  assert.ok(next - refusedAtMs <= 5_000, `${next - refusedAtMs} ms`);
});

test("an agent that fences Redis finds a coordinator that returns long before a failover gives up on its server", async () => {
  const attemptsMs = await attemptsOf(() => "UNREACHABLE", { fencesRedis: true });

  const longestMs = Math.max(...attemptsMs.map((atMs, at) => (attemptsMs[at + 1] ?? 200_000) - atMs));
  assert.ok(longestMs <= 2_000, `${longestMs} ms`);
});

for (const [agent, error, fencesRedis] of [
  ["an agent without Redis", "UNREACHABLE", false],
  ["a refused agent, even with Redis,", "PERMISSION_DENIED", true],
] as const)
  test(`${agent} spares a coordinator frequent attempts`, async () => {
    const attemptsMs = await attemptsOf(() => error, { fencesRedis });

    assert.ok(attemptsMs.length <= 40, `${attemptsMs.length} attempts`);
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
