/** Runs the decider and the state machine on scripted check results of one Redis cluster, in virtual time. */
import assert from "node:assert/strict";

import type { Observation } from "../../common/model/observation.js";
import { Decider } from "../../coordinator/decide/decider.js";
import { placeNodesByRole } from "../../coordinator/state/nodes/traffic.js";
import { masterGroups } from "../../modules/redis/sentinel/coordinator/master-groups.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import { runQuery } from "../../modules/redis/sentinel/queries.js";
import { REFUSED, aReport } from "./decision-fixtures.js";
import { ScriptedState } from "./scripted-state.js";
import { KnownClusters } from "../../modules/redis/sentinel/known-clusters.js";

export const [A, B, C] = ["a:1", "b:1", "c:1"] as const;
export const OWN = "coordinator:c1";
const STEP_MS = 250;

/** A cluster whose primary is A, before its first check. A node's agent and its run ID are named after its address. */
export function routingScene({
  settings = "failover: auto",
  check = "",
  hasAgents = true,
  level = FEATURE_LEVEL,
} = {}) {
  const yaml = `{cache: {type: redis, ${settings}, nodes: ["${A}", "${B}", "${C}"], health_checks: [{type: info, ${check}}]}}`;
  const script = new ScriptedState(yaml, level).beginFailover("cache", null, A).endFailover();
  const { state } = script;
  const results = new Map<
    string,
    { addr: string; observer: string; observation: Observation; count: number }
  >();
  const agents = new Set<string>(hasAgents ? [A, B, C] : []);
  let nowMs = 0;
  const start = (): Decider => {
    const context = {
      coordinatorId: "c1",
      state,
      members: () => ["c1"],
      zoneOf: () => "",
      mayProbe: () => true,
    };
    const started = new Decider(
      { ...context, localAgentOf: ({ addr }) => (agents.has(addr) ? addr : null) },
      nowMs,
    );
    for (const observer of [...agents, "p1", "p2"]) started.observerConnected(observer, "boot", nowMs);
    started.onLeadership(true, nowMs);
    return started;
  };
  let decider = start();
  const it = {
    script,
    node: (addr: string) => state.nodes.get(`cache/${addr}`) ?? assert.fail(addr),
    /** The observers repeat this result from now on. Null makes them silent. */
    see(addr: string, observation: Observation | null, observers = [addr, OWN]) {
      for (const observer of observers)
        if (observation === null) results.delete(addr + observer);
        else results.set(addr + observer, { addr, observer, observation, count: 0 });
      return it;
    },
    run(durationMs: number) {
      for (const endMs = nowMs + durationMs; nowMs < endMs; nowMs += STEP_MS) {
        for (const result of results.values()) {
          const { addr, observer, observation } = result;
          const consecutive = ++result.count;
          const streak = { check: "info", consecutive, refusals: observation === REFUSED ? consecutive : 0 };
          decider.onReports(
            observer,
            [aReport({ cluster: "cache", addr }, observation, nowMs, streak)],
            nowMs,
          );
        }
        const { decision } = decider.tick({ nowMs, leaderNowMs: nowMs });
        if (decision === null) continue;
        script.at(nowMs).apply({ type: "cut", transitions: decision });
        decider.onCommitted({ type: "cut", transitions: decision });
      }
      return it;
    },
    /** Commits a step of a failover to `addr`, while the observers keep repeating their results. */
    failOver(addr: string, step: "begin" | "end") {
      if (step === "begin") script.beginFailover("cache", null, addr);
      else script.endFailover(null, addr);
      decider.onPromoted({ cluster: "cache", addr }, nowMs);
      return it;
    },
    /** Delivers a report that was taken `ageMs` ago. */
    seeLate(addr: string, observation: Observation, ageMs: number, consecutive: number) {
      const streak = { check: "info", consecutive };
      decider.onReports(
        addr,
        [aReport({ cluster: "cache", addr }, observation, nowMs - ageMs, streak)],
        nowMs,
      );
      return it;
    },
    stopAgent(addr: string) {
      script.apply({ type: "agentLost", agentId: addr, bootId: "boot", cause: "", hasEnded: true });
      agents.delete(addr);
      decider.observerDisconnected(addr, nowMs);
      return it.see(addr, null, [addr]);
    },
    startAgent(id: string) {
      const agent = { id, bootId: "boot", host: id, zone: "", labels: {}, version: "", proxies: [] };
      script.apply({ type: "agentFound", agent: { ...agent, guards: [`cache/${id}`] } });
      agents.add(id);
      decider.observerConnected(id, "boot", nowMs);
      return it;
    },
    restartCoordinator() {
      decider = start();
      return it;
    },
    routed(role: "primary" | "replica"): string[] {
      const nodes = [...state.nodes.values()].map((node) => ({ ...node, place: node.rotation.place }));
      return placeNodesByRole(role, nodes, state, "cache").flatMap(({ addr, place }) =>
        place === "in" ? addr : [],
      );
    },
    sentinel(query: "get-master-addr-by-name" | "master" | "replicas"): string {
      const clusters = new KnownClusters({ monotonicMs: () => 0 }, masterGroups(state, [], new Map()));
      const view = { id: "c1", others: [], quorum: 1, usable: 1, clusters, nowMs };
      return JSON.stringify(runQuery(`sentinel|${query}`, ["cache"], view));
    },
  };
  for (const id of agents) it.startAgent(id);
  return it;
}
