import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../../common/config/load.js";
import { silentLogger } from "../../../../common/logging/logger.js";
import { VirtualClock } from "../../../../test/support/virtual-clock.js";
import { machineReplica } from "../../../../test/support/machine-replica.js";
import type { Leadership } from "../../../../coordinator/log/replicated-log.js";
import { FEATURE_LEVEL } from "../../../../coordinator/state/features.js";
import { DrainedPrimaries } from "./drained-primaries.js";

/** The leader c1 has drained the primary's host, but no replica is in sync until `catchUp`. */
async function drainPrimary() {
  const clock = new VirtualClock();
  const replica = machineReplica(clock);
  const yaml = `clusters: {cache: {type: redis, failover: manual, nodes: ["a:1", "b:1"], health_checks: [{type: info}]}}`;
  const config = parseConfigText(yaml, "test.yaml", {}).replicated;
  const agent = { id: "a", bootId: "1", host: "a", zone: "", labels: {}, version: "1", proxies: [] };
  const node = { cluster: "cache", addr: "a:1" };
  await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" }, "test");
  const text = { yaml, source: "api", fileHash: "", ifRevision: null } as const;
  await replica.propose({ type: "applyConfig", config, ...text }, "test");
  await replica.propose({ type: "agentFound", agent }, "test");
  const transitions = [...replica.state.nodes.values()].map(({ cluster, addr, epoch }) => ({
    node: { cluster, addr },
    epoch,
    from: "unknown" as const,
    to: "healthy" as const,
    cause: "",
    isConclusive: false,
    ballots: [],
    role: addr === "a:1" ? ("primary" as const) : ("replica" as const),
  }));
  await replica.propose({ type: "cut", transitions }, "test");
  let isInSync = false;
  const attempts: string[] = [];
  const coordinator = (name: string, isLeaderAtStart = false) => {
    const leadership = { isLeader: isLeaderAtStart };
    const listeners: ((leadership: Leadership) => void)[] = [];
    const drainedPrimaries = new DrainedPrimaries({
      replica,
      clock,
      logger: silentLogger,
      log: {
        leadership: () => leadership as Leadership,
        onLeadership: (listener) => {
          listeners.push(listener);
          return () => undefined;
        },
      },
      switchOverFrom: async ({ addr }) => {
        attempts.push(`${name} ${addr}`);
        if (!isInSync) throw new Error("nobody is in sync");
      },
    });
    const setLeader = (isLeader: boolean): void => {
      leadership.isLeader = isLeader;
      for (const listener of listeners) listener(leadership as Leadership);
    };
    return { handOvers: drainedPrimaries, lead: setLeader };
  };
  const [one, two] = [coordinator("c1"), coordinator("c2")];
  const waiting = () => replica.state.agents.get("a")?.drain?.waiting;
  one.lead(true);

  const drain = { agentId: "a", nodes: [node], reason: "", untilMs: null, isForced: false };
  await replica.propose({ type: "drainAgent", ...drain }, "api:ann");
  await clock.settle();
  assert.deepEqual(waiting(), { "cache/a:1": "nobody is in sync" });
  const catchUp = () => (isInSync = true);
  return { clock, replica, attempts, coordinator, one, two, waiting, catchUp };
}

test("a primary on a drained host is switched over as soon as possible, even if the leader changes meanwhile", async () => {
  const { clock, replica, attempts, one, two, waiting, catchUp } = await drainPrimary();

  one.lead(false);
  two.lead(true);
  await clock.settle();
  catchUp();
  await clock.advance(60_000);

  assert.deepEqual(waiting(), {});
  assert.equal(replica.state.nodes.get("cache/a:1")?.overlay?.host, "a");
  assert.deepEqual(attempts, ["c1 a:1", "c2 a:1", "c2 a:1"]);
  for (const { handOvers: drainedPrimaries } of [one, two]) drainedPrimaries.close();
});

test("a drain continues on a coordinator that is already the leader when failover starts", async () => {
  const { clock, coordinator, one, waiting, catchUp } = await drainPrimary();

  one.handOvers.close();
  catchUp();
  const restarted = coordinator("c1", true);
  await clock.advance(60_000);

  assert.deepEqual(waiting(), {});
  restarted.handOvers.close();
});
