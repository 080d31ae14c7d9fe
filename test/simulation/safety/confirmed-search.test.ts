/** Visits every state within small bounds, and looks for a promotion that loses a write which `WAIT` had confirmed. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { stepRoster } from "../../../modules/redis/safety/roster.js";
import { longTest } from "../../support/effort.js";
import { ConfirmedModel, RULES } from "./confirmed-model.js";
import type { Bounds, Rules, World } from "./confirmed-model.js";

function search(bounds: Bounds, mutation: Partial<Rules> = {}) {
  const model = new ConfirmedModel(bounds, { ...RULES, ...mutation });
  const queue: { world: World; path: string }[] = [{ world: model.start(), path: "" }];
  const seen = new Set<string>();
  const proofs = new Set<string>();
  for (const { world, path } of queue)
    for (const move of model.moves(world)) {
      if (move.loss !== undefined) return { counterexample: `${path}${move.text}: ${move.loss}`, proofs };
      const proof = /promotes . \((\w+)\)/.exec(move.text)?.[1];
      if (proof !== undefined && world.confirmed !== "") proofs.add(proof);
      // After the last promotion, only a further write can be lost.
      const { promotions, writes } = move.world.used;
      if (promotions === bounds.promotions && writes === bounds.writes) continue;
      const key = JSON.stringify(move.world);
      if (!seen.has(key)) queue.push({ world: move.world, path: `${path}${move.text}; ` });
      seen.add(key);
    }
  return { counterexample: null, proofs, states: seen.size };
}

const THREE = { nodes: 3, waitReplicas: 1, writes: 1, promotions: 1, restarts: 0, restartKinds: [] };

const SCOPES = {
  "two writes": { ...THREE, writes: 2 },
  "restarts from RDB files": { ...THREE, restarts: 2, restartKinds: ["empty", "rdb", "old rdb"] },
  "restarts from AOFs": { ...THREE, restarts: 2, restartKinds: ["empty", "aof", "old aof", "durable"] },
  "a deletion and RDB files": { ...THREE, writes: 2, deletes: true, restarts: 2, restartKinds: ["rdb"] },
  "a deletion and AOFs": { ...THREE, writes: 2, deletes: true, restarts: 2, restartKinds: ["aof"] },
  "a second promotion": { ...THREE, promotions: 2, restarts: 1, restartKinds: ["old rdb"] },
  "an added node": { ...THREE, change: "add" },
  "a removed node": { ...THREE, change: "remove" },
  "a replica that is no node": { ...THREE, change: "stranger" },
  "five servers and WAIT 2": { ...THREE, nodes: 5, waitReplicas: 2 },
} satisfies Record<string, Bounds>;

test("no promotion loses the one confirmed write of three servers", () => {
  assert.equal(search(THREE).counterexample, null);
});

for (const [scope, bounds] of Object.entries(SCOPES))
  longTest(`no promotion loses a confirmed write, with ${scope}`, (t) => {
    const { counterexample, proofs, states } = search(bounds);

    assert.equal(counterexample, null);
    assert.ok(proofs.has("primary") && proofs.has("quorum"), "the gate opens with and without the primary");
    t.diagnostic(`${states} states`);
  });

const keeping =
  (isCounted: (addr: string, world: World) => boolean): Rules["facts"] =>
  (facts, world) => ({
    ...facts,
    nodes: facts.nodes.filter(({ addr }) => isCounted(addr, world)),
    roster: {
      ...facts.roster,
      members: Object.fromEntries(
        Object.entries(facts.roster.members).filter(([addr]) => isCounted(addr, world)),
      ),
    },
  });

const isNode = (addr: string, { servers }: World) =>
  servers.some((each) => each.name === addr && each.isNode);

const presentProcesses = ({ servers }: World) =>
  Object.fromEntries(servers.map(({ name, run }) => [name, { runId: `${name}${run}` }]));

const MUTANTS: Record<string, [keyof typeof SCOPES, Partial<Rules>]> = {
  "leaves out a replica that must not be promoted": [
    "two writes",
    { facts: keeping((addr) => addr !== "c") },
  ],
  "leaves out a new node until it has been examined": [
    "an added node",
    { facts: keeping((addr, { roster }) => roster.members[addr].runId !== "") },
  ],
  "forgets a node as soon as it is removed": ["a removed node", { facts: keeping(isNode) }],
  "overlooks a replica that is no node": [
    "a replica that is no node",
    {
      step: (state, call, world) =>
        stepRoster(state, { ...call, servers: call.servers.filter(({ addr }) => isNode(addr, world)) }),
    },
  ],
  "relies on a replica that has restarted": [
    "restarts from RDB files",
    {
      facts: (facts, world) => ({ ...facts, roster: { ...facts.roster, members: presentProcesses(world) } }),
    },
  ],
  "relies on a restarted replica before it has caught up": [
    "restarts from RDB files",
    {
      step: (state, call) =>
        stepRoster({ ...state, draft: state.draft && { ...state.draft, offset: 0 } }, call),
    },
  ],
  "relies on an AOF that is not synced": [
    "restarts from AOFs",
    { facts: (facts, { primary }) => ({ ...facts, wholePrimary: primary }) },
  ],
  "takes an empty AOF for a lost one": [
    "a deletion and AOFs",
    {
      facts: (facts) => ({
        ...facts,
        nodes: facts.nodes.map(({ addr, status }) => ({
          addr,
          status: status && { ...status, hasAof: false },
        })),
      }),
    },
  ],
  "forgets that a new primary may hold the only copy": [
    "a second promotion",
    {
      afterPromotion: ({ roster }, world) => ({
        roster: { ...roster, members: presentProcesses(world) },
      }),
    },
  ],
  "leaves the witnesses attached to the old primary": [
    "two writes",
    {
      facts: (facts) => ({
        ...facts,
        nodes: facts.nodes.map(({ addr, status }) => ({
          addr,
          status: status && { ...status, role: "fenced" },
        })),
      }),
    },
  ],
  "needs one witness too few": [
    "five servers and WAIT 2",
    { facts: (facts) => ({ ...facts, waitReplicas: 3, roster: { ...facts.roster, waitReplicas: 3 } }) },
  ],
};

for (const [flaw, [scope, mutation]] of Object.entries(MUTANTS))
  longTest(`the search finds a lost write behind a gate that ${flaw}`, (t) => {
    const { counterexample } = search(SCOPES[scope], mutation);

    assert.notEqual(counterexample, null);
    t.diagnostic(counterexample);
  });
