/** Runs Sentinel's scenarios while the coordinators' leader is killed at a step of the failover. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { timestampNow } from "@bufbuild/protobuf/wkt";

import { createGrpcClient } from "../../common/grpc/client.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { effort } from "../support/effort.js";
import type { RedisServer } from "../support/redis-server.js";
import { SCENARIOS } from "../support/sentinel-suite/scenarios.js";
import { play, startStages } from "../support/sentinel-suite/stage.js";
import type { SentinelStage } from "../support/sentinel-suite/stage.js";

const LAST_STEPS_MS = 1_000;

/** Resolves when a step is done, or with false when `signal` aborts. */
type Step = (stage: SentinelStage, leader: string, signal: AbortSignal) => Promise<boolean>;

/** The steps after which the leader is killed, so that it dies during the next step. After the first, it is fencing. */
const STEPS = {
  election: committed("failover.started"),
  promotion: seenInRoles((roles) => roles.some(([role]) => role === "master")),
  "the switch of clients": committed("failover"),
  "re-pointing": seenInRoles((roles, ports) => roles.some(([, , port]) => ports.includes(Number(port)))),
} satisfies Readonly<Record<string, Step>>;

// Each round pairs every scenario with another step. `ROUNDS=4` tries all pairs.
for (let round = 0; round < effort("ROUNDS", { usual: 1, all: 1 }); round++) {
  test(`with crashes, round ${round + 1}`, async (t) => {
    const stageFor = await startStages(t);
    const steps = Object.entries(STEPS);
    let killed = 0;
    for (const [at, scenario] of SCENARIOS.entries()) {
      // In the first round the switchover gets the earliest step, where it has the most to lose.
      const [moment, step] = steps[(at + round + 1) % steps.length] as [string, Step];
      await t.test(`${scenario.name}; crash after ${moment}`, async (context) => {
        const stage = await stageFor(scenario, context);
        const wasKilled = await killAfter(step, stage);
        try {
          await play(scenario, stage);
        } finally {
          if (await wasKilled()) killed++;
        }
      });
    }
    // One scenario has no leader, and one ends before anything changes.
    assert.ok(killed >= SCENARIOS.length - 3, `${killed} leaders were killed`);
  });
}

/**
 * Kills the leader after `step`. Returns a function that waits for its restart and resolves to whether it was killed.
 */
async function killAfter(step: Step, stage: SentinelStage): Promise<() => Promise<boolean>> {
  const leader = await stage.tier.leader();
  const ending = new AbortController();
  const killing = step(stage, leader.grpc, ending.signal).then(async (isReached) => {
    if (!isReached) return false;
    await leader.program().kill();
    await leader.start();
    return true;
  });
  return () => {
    // A scenario may end before its last steps do, and some have no replica to reconfigure.
    const timer = setTimeout(() => ending.abort(), LAST_STEPS_MS);
    return killing.finally(() => clearTimeout(timer));
  };
}

function committed(type: string): Step {
  return async ({ cluster }, leader, signal) => {
    const control = createGrpcClient(ControlService, leader);
    const request = { follow: true, cluster, types: [type], sinceTime: timestampNow() };
    try {
      for await (const { event } of control.call.watchEvents(request, { signal }))
        if (event?.type === type) return true;
    } catch {
      // The scenario has killed the leader, or has ended.
    } finally {
      control.close();
    }
    return false;
  };
}

/** @param isDone Receives the ROLE replies and the ports of the servers that started as replicas. */
function seenInRoles(isDone: (roles: readonly unknown[][], ports: readonly number[]) => boolean): Step {
  return async ({ servers: [, ...others], client }, _leader, signal) => {
    const ports = others.map(({ port }) => port);
    const roleOf = (server: RedisServer): Promise<unknown[]> =>
      client(server)
        .role()
        .catch(() => []);
    while (!signal.aborted) {
      if (isDone(await Promise.all(others.map(roleOf)), ports)) return true;
      await delay(5);
    }
    return false;
  };
}
