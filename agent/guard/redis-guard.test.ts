import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../common/logger.js";
import { FOLLOWED_MS, LEASE_MS } from "../../common/model/lease.js";
import { VirtualClock } from "../../common/virtual-clock.js";
import type { GuardedRedis, Seen } from "./guarded-redis.js";
import { RedisGuard } from "./redis-guard.js";

type Server = {
  readonly others: readonly string[];
  readonly followers: readonly string[];
  place?: Seen["place"];
};

/** A server whose agent was just started: nobody has answered it yet. */
async function guarded({ others, followers, place = "leading" }: Server) {
  const clock = new VirtualClock();
  const redis: GuardedRedis = {
    look: async () => ({ run: "first", promotion: "", place }),
    fence: async () => void (place = "fenced"),
    followers: async () => new Set(followers),
    close: () => undefined,
    onLoss: () => undefined,
    onPrimaryEnd: () => undefined,
    part: async () => false,
  };
  const guard = new RedisGuard({
    ...{ redis, clock, others, addr: "a:1", run: "first", logger: silentLogger },
    ...{ onNews: () => undefined, onRun: () => undefined },
  });
  const stopping = new AbortController();
  void guard.run(stopping.signal);
  return { clock, guard, redis, stop: () => stopping.abort() };
}

test("a primary goes on while it has a lease, and then while all others follow it", async () => {
  const cases: readonly (readonly [
    others: readonly string[],
    followers: readonly string[],
    state: string,
  ])[] = [
    [["b:1", "c:1"], ["b:1", "c:1"], "leading"],
    [["b:1", "c:1"], ["b:1"], "fenced"],
    // `failsafe: false`
    [[], ["b:1"], "fenced"],
  ];
  for (const [others, followers, state] of cases) {
    const { clock, guard, stop } = await guarded({ others, followers });
    await clock.advance(LEASE_MS - 100);
    guard.granted(clock.monotonicMs(), LEASE_MS);
    await clock.advance(LEASE_MS - 100);
    assert.equal(guard.state, "leading", "it has a lease");

    await clock.advance(FOLLOWED_MS + LEASE_MS);

    assert.equal(guard.state, state, `${others.join()} should follow, ${followers.join()} do`);
    stop();
  }
});

test("without coordinators a replica that is late now and then stops no writes, and one that is gone does in time", async () => {
  const { clock, guard, redis, stop } = await guarded({ others: ["b:1"], followers: [] });
  let questions = 0;
  Object.assign(redis, { followers: async () => new Set(questions++ % 2 === 0 ? [] : ["b:1"]) });

  await clock.advance(10 * LEASE_MS);
  assert.equal(guard.state, "leading");

  Object.assign(redis, { followers: async () => new Set() });
  await clock.advance(FOLLOWED_MS + 1);
  assert.equal(guard.state, "fenced");
  stop();
});

test("a replica goes on following when its agent starts, whoever is the primary", async () => {
  const { clock, guard, stop } = await guarded({ others: ["b:1"], followers: [], place: "following" });

  guard.refused();
  await clock.advance(LEASE_MS);

  assert.equal(guard.state, "following");
  stop();
});

test("a primary that is replaced is fenced, also where it stands still, unless it has just handed over", async () => {
  const looks: readonly (readonly [look: GuardedRedis["look"], isFenced: boolean])[] = [
    [async () => ({ run: "first", promotion: "", place: "following" }), false],
    [async () => ({ run: "first", promotion: "", place: "leading" }), true],
    [() => new Promise(() => undefined), true],
  ];
  for (const [look, isFenced] of looks) {
    const { clock, guard, redis, stop } = await guarded({ others: ["b:1"], followers: [] });
    await clock.advance(10);
    let fences = 0;
    Object.assign(redis, { look, fence: async () => void fences++ });

    guard.refused();
    await clock.advance(100);

    assert.equal(fences > 0, isFenced);
    stop();
  }
});
