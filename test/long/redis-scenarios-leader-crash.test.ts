/** Sentinel's scenarios again, each with a leader that is killed at a step of the failover. */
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
import type { Stage } from "../support/sentinel-suite/stage.js";

const LAST_STEPS_MS = 1_000;

/** Resolves when a step is done, or with false when `signal` aborts. */
type Step = (stage: Stage, leader: string, signal: AbortSignal) => Promise<boolean>;

/** After which the leader of the coordinators dies, and so in the middle of the next one: the first is while it fences. */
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
      // In the first round the switchover gets the earliest step, where it has most to lose.
      const [moment, step] = steps[(at + round + 1) % steps.length] as [string, Step];
      await t.test(`${scenario.name}; crash after ${moment}`, async (context) => {
        const stage = await stageFor(scenario, context);
        const hasStruck = await killAfter(step, stage);
        try {
          await play(scenario, stage);
        } finally {
          if (await hasStruck()) killed++;
        }
      });
    }
    // One scenario has no leader, and one ends before anything changes.
    assert.ok(killed >= SCENARIOS.length - 3, `${killed} leaders were killed`);
  });
}

/** SIGKILL to the leader. Returns what waits until it is back, and tells whether it came to that. */
async function killAfter(step: Step, stage: Stage): Promise<() => Promise<boolean>> {
  const leader = await stage.tier.leader();
  const ending = new AbortController();
  const struck = step(stage, leader.grpc, ending.signal).then(async (isSo) => {
    if (!isSo) return false;
    await leader.program().kill();
    await leader.start();
    return true;
  });
  return () => {
    // A scenario may be over before the last steps are, and in some there is nobody to re-point.
    const timer = setTimeout(() => ending.abort(), LAST_STEPS_MS);
    return struck.finally(() => clearTimeout(timer));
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
      // The scenario has killed it, or is over.
    } finally {
      control.close();
    }
    return false;
  };
}

/** @param isDone Gets what those that were replicas answer to ROLE, and their ports. */
function seenInRoles(isDone: (roles: readonly unknown[][], ports: readonly number[]) => boolean): Step {
  return async ({ servers: [, ...others], client }, _leader, signal) => {
    const ports = others.map(({ port }) => port);
    const roleOf = (server: RedisServer): Promise<unknown[]> =>
      client(server)
        .role()
        .catch(() => []);
    while (!signal.aborted) {
      if (isDone(await Promise.all(others.map(roleOf)), ports)) return true;
      await delay(1);
    }
    return false;
  };
}
