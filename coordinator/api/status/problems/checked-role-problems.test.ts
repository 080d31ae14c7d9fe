/** What a cluster with a role check routes and reports, for each combination of committed roles. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { summarizeCheckedRoles } from "../../../../modules/restart/checked-roles.js";
import { ALL_WELL, ScriptedRestart } from "../../../../test/support/scripted-restart.js";
import { ScriptedState } from "../../../../test/support/scripted-state.js";
import { placeNodesByRole } from "../../../state/nodes/traffic.js";
import { clusterAvailability } from "../../../state/availability/status.js";
import { clusterNodes } from "../../../state/state.js";
import { affectedClusters, openIncidents } from "../../../state/triggers/incidents.js";
import { checkedRoleProblems } from "./checked-role-problems.js";

const clusterWith = (check: string): string =>
  `{web: {type: tcp, nodes: [a:1, b:1, c:1], health_checks: [${check}]}}`;
const CLUSTER = clusterWith("{type: exec, command: role, roles: true}");

function replicated<Script extends ScriptedState>(script: Script): Script {
  script.decide("web/a:1", "healthy", { role: "primary" });
  return script.decide(["web/b:1", "web/c:1"], "healthy", { role: "replica" });
}

/** All nodes start in rotation, as in panic mode or before the first verdict. */
function routed({ state }: ScriptedState, role: "primary" | "replica"): string {
  const nodes = clusterNodes(state, "web").map(({ addr }) => ({
    addr,
    attributes: {},
    place: "in" as const,
  }));
  const placed = placeNodesByRole(role, nodes, state, "web");
  return placed.flatMap(({ addr, place }) => (place === "in" ? addr : [])).join();
}

function problems({ state }: ScriptedState): string {
  return checkedRoleProblems(state, "web")
    .map(({ message }) => message)
    .join();
}

test("nodes without a role get neither writes nor reads", () => {
  const script = new ScriptedState(CLUSTER);
  assert.deepEqual([routed(script, "primary"), routed(script, "replica")], ["", ""]);

  replicated(script).decide("web/a:1", "healthy", { role: null });

  assert.deepEqual([routed(script, "primary"), routed(script, "replica")], ["", "b:1,c:1"]);
  assert.match(problems(script), /^No primary is available/);
  assert.equal(clusterAvailability(script.state, "web"), "down");
});

test("two claimants get no writes, even if one is drained, until one is down", () => {
  const script = replicated(new ScriptedState(CLUSTER));
  assert.deepEqual([routed(script, "primary"), problems(script)], ["a:1", ""]);

  script.decide("web/b:1", "healthy", { role: "primary" }).override("web/a:1", "drain");
  assert.deepEqual([routed(script, "primary"), routed(script, "replica")], ["", "c:1"]);
  assert.match(problems(script), /^Split brain: 2 nodes report the primary role \(a:1, b:1\)/);

  script.decide("web/a:1", "down");
  assert.deepEqual([routed(script, "primary"), problems(script)], ["b:1", ""]);
});

test("a drained primary gets no writes, and is a problem", () => {
  const script = replicated(new ScriptedState(CLUSTER)).override("web/a:1", "drain");

  assert.equal(routed(script, "primary"), "");
  assert.match(problems(script), /a:1 has an override \(drain\)/);
});

test("a split brain opens an incident, and a degraded primary does not count as missing", () => {
  const script = replicated(new ScriptedState(CLUSTER));
  const lacksPrimary = (): readonly boolean[] =>
    openIncidents(script.state)
      .flatMap((incident) => affectedClusters(script.state, incident))
      .map((cluster) => cluster.lacksPrimary);
  assert.deepEqual(lacksPrimary(), []);

  script.decide("web/b:1", "healthy", { role: "primary" });
  assert.deepEqual(lacksPrimary(), [true]);

  script.decide("web/b:1", "healthy", { role: "replica" }).decide("web/a:1", "degraded");
  assert.deepEqual(lacksPrimary(), [false]);
});

test("flap damping releases a replica that is promoted", () => {
  const script = replicated(new ScriptedState(CLUSTER));
  const rotation = () => clusterNodes(script.state, "web").find(({ addr }) => addr === "b:1")?.rotation;
  for (let flaps = 0; flaps < 6; flaps++)
    script.decide("web/b:1", "down", { isConclusive: true }).decide("web/b:1", "healthy");
  assert.equal(rotation()?.rule, "damping");

  script.decide("web/a:1", "healthy", { role: "replica" }).decide("web/b:1", "healthy", { role: "primary" });

  assert.equal(rotation()?.place, "in");
});

test("a spare that is promoted gets the writes", () => {
  const script = replicated(new ScriptedState(CLUSTER)).override("web/b:1", "spare");

  script.decide("web/a:1", "healthy", { role: "replica" }).decide("web/b:1", "healthy", { role: "primary" });

  assert.deepEqual([routed(script, "primary"), problems(script)], ["b:1", ""]);
});

test("removing roles from the check clears the nodes' roles", () => {
  const script = replicated(new ScriptedState(CLUSTER));

  script.configure(clusterWith("{type: exec, command: role}"));

  assert.deepEqual(
    clusterNodes(script.state, "web").map(({ role }) => role),
    [null, null, null],
  );
});

test("a rolling restart takes the primary last, and waits for another tool to switch over", () => {
  const script = replicated(new ScriptedRestart("type: tcp").configure(CLUSTER));
  script.replication = summarizeCheckedRoles(script.state, "web");

  script.start().advance(ALL_WELL);
  assert.deepEqual(
    script.restart.nodes.map(({ addr, phase }) => `${addr} ${phase}`),
    ["b:1 done", "c:1 done", "a:1 pending"],
  );
  assert.match(JSON.stringify(script.restart), /another tool manages the roles/);

  script.decide("web/a:1", "healthy", { role: "replica" }).decide("web/b:1", "healthy", { role: "primary" });
  script.replication = summarizeCheckedRoles(script.state, "web");
  script.control("resume").advance(ALL_WELL);
  assert.match(script.progress, /: done done done$/);
});
