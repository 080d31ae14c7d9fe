import assert from "node:assert/strict";
import { test } from "node:test";

import { FENCE_ADDR } from "../../../../common/redis/status.js";
import { isDownForClients } from "../known-clusters.js";
import type { MasterGroup } from "../known-clusters.js";
import { ScriptedState } from "../../../../test/support/scripted-state.js";
import { masterGroups } from "./master-groups.js";
import { serverReport } from "./server-reports.js";
import type { ServerReport } from "./server-reports.js";

const FACTS = {
  primary: { role: "primary" },
  replica: { role: "replica", primary: "a:1" },
  detached: { role: "replica", primary: FENCE_ADDR },
};

function cache() {
  const script = new ScriptedState(
    "{cache: {type: redis, failover: auto, nodes: [a:1, b:1, c:1], health_checks: [{type: info}]}}",
  );
  script
    .decide("cache/a:1", "healthy", { role: "primary" })
    .decide(["cache/b:1", "cache/c:1"], "healthy", { role: "replica" })
    .beginFailover("cache", null, "a:1")
    .endFailover();
  const reports = new Map<string, ServerReport>();
  let groups: readonly MasterGroup[] = [];
  /** Applies the results of health checks, and returns the hosts that are withheld from clients. */
  const check = (atMs: number, results: Readonly<Record<string, keyof typeof FACTS>>): readonly string[] => {
    for (const [host, result] of Object.entries(results)) {
      const [node, key] = [{ cluster: "cache", addr: `${host}:1` }, `cache/${host}:1`];
      reports.set(
        key,
        serverReport(node, { run_id: "r", ...FACTS[result] }, atMs, reports.get(key)) ?? assert.fail(),
      );
    }
    groups = masterGroups(script.state, groups, reports);
    return groups
      .flatMap(({ primary, replicas }) => [primary, ...replicas])
      .filter(isDownForClients)
      .map(({ host }) => host);
  };
  check(0, { a: "primary", b: "replica", c: "replica" });
  return { script, check };
}

test("a fenced primary is withheld until it resumes, and detached replicas serve reads meanwhile", () => {
  const { check } = cache();

  for (const atMs of [1_000, 60_000])
    assert.deepEqual(check(atMs, { a: "detached", b: "detached", c: "detached" }), ["a"]);
  assert.deepEqual(check(61_000, { a: "primary", b: "replica", c: "replica" }), []);
});

test("after a failover the new primary is offered before its next check, and the former one is not", () => {
  const { script, check } = cache();
  check(1_000, { b: "detached" });

  script.beginFailover("cache", null, "b:1").endFailover();

  assert.deepEqual([check(1_100, {}), check(1_200, { a: "detached" })], [["a"], ["a"]]);
});
