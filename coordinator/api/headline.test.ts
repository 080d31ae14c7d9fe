import assert from "node:assert/strict";
import { test } from "node:test";

import { headlineOf } from "./headline.js";
import type { ClusterStanding, Situation } from "./headline.js";

const NOW_MS = Date.parse("2026-03-05T03:10:00Z");
const MINUTE_MS = 60_000;

const WEB: ClusterStanding = {
  ...{
    name: "web",
    isRedis: false,
    nodes: 12,
    judged: 12,
    serving: 12,
    lacksPrimary: false,
    setAside: 0,
    loss: null,
  },
};
const SESSIONS: ClusterStanding = {
  ...WEB,
  name: "sessions",
  isRedis: true,
  nodes: 3,
  judged: 3,
  serving: 3,
};
const CALM: Situation = {
  ...{ nowMs: NOW_MS, leaderless: null, clusters: [WEB, SESSIONS], lateProxies: [], subjects: [] },
  changedAtMs: NOW_MS - 276 * MINUTE_MS,
  missing: [],
  isMajorityAway: false,
};
const gone = (name: string, minutesAgo = 3) => ({ name, sinceMs: NOW_MS - minutesAgo * MINUTE_MS });
const LOSS = {
  nodes: [gone("10.0.4.27:8080")],
  state: "down",
  consequence: "Both proxies leave it out",
};
const LATE = {
  name: "edge-2",
  sinceMs: NOW_MS - 2 * MINUTE_MS,
  consequence: "It may still send requests to 10.0.4.27:8080",
};

const situations: readonly (readonly [string, Partial<Situation>, string])[] = [
  ["calm", {}, "Calm. Nothing changed for 4 h 36 min."],
  ["a change a moment ago", { changedAtMs: NOW_MS - 1_000 }, "Calm. All 15 nodes serve."],
  ["nothing supervised", { clusters: [] }, "Nothing is supervised yet."],
  ["a start", { clusters: [{ ...WEB, judged: 4, serving: 4 }] }, "Listening first: 4 of 12 nodes judged."],
  [
    "Redis without a primary",
    {
      clusters: [
        { ...WEB, serving: 11 },
        { ...SESSIONS, serving: 2, lacksPrimary: true, loss: { ...LOSS, nodes: [gone("10.0.3.11:6379")] } },
      ],
      lateProxies: [LATE],
    },
    "2 of 3 Redis nodes serve. None takes writes. 10.0.3.11:6379 has been down since 03:07:00 UTC. Both proxies leave it out.",
  ],
  [
    "two Redis clusters, one without a primary",
    { clusters: [SESSIONS, { ...SESSIONS, name: "carts", serving: 1, lacksPrimary: true }] },
    "1 of 3 nodes of carts serves. None takes writes.",
  ],
  [
    "a cluster that is down",
    {
      clusters: [
        { ...WEB, serving: 0, loss: LOSS },
        { ...SESSIONS, serving: 2, lacksPrimary: true },
      ],
    },
    "Nobody has served web since 03:07:00 UTC.",
  ],
  [
    "a proxy that is behind",
    { clusters: [{ ...WEB, serving: 11 }], lateProxies: [LATE] },
    "edge-2 has been behind since 03:08:00 UTC. It may still send requests to 10.0.4.27:8080.",
  ],
  [
    "several proxies behind",
    { lateProxies: [LATE, { ...LATE, name: "edge-3" }] },
    "edge-2 and edge-3 are behind.",
  ],
  [
    "a host that is behind with two balancers",
    { lateProxies: [{ ...LATE, sinceMs: LATE.sinceMs + 1_000, consequence: "" }, LATE] },
    "edge-2 has been behind since 03:08:00 UTC. It may still send requests to 10.0.4.27:8080.",
  ],
  [
    "several proxies on the coordinator's host behind",
    {
      lateProxies: [
        { ...LATE, name: "The proxy of edge" },
        { ...LATE, name: "The proxy of shop" },
      ],
    },
    "The proxy of edge and the proxy of shop are behind.",
  ],
  [
    "nodes lost in two clusters",
    {
      clusters: [
        { ...WEB, serving: 11 },
        { ...SESSIONS, serving: 2, loss: { ...LOSS, nodes: [gone("10.0.3.11:6379")] } },
      ],
    },
    "2 of 3 Redis nodes serve. web lost some, too. 10.0.3.11:6379 has been down since 03:07:00 UTC. Both proxies leave it out.",
  ],
  [
    "a majority lost",
    {
      clusters: [{ ...WEB, serving: 0 }],
      leaderless: { missing: ["a", "c"], sinceMs: NOW_MS - 8 * MINUTE_MS },
    },
    "a and c are missing. Nothing has been decided since 03:02:00 UTC; proxies keep what they have.",
  ],
  [
    "clusters that are down or set aside as a whole",
    {
      clusters: [
        { ...WEB, serving: 0, loss: LOSS },
        { ...SESSIONS, serving: 0 },
      ],
    },
    "Nobody serves web and sessions.",
  ],
  [
    "nodes that came and went",
    {
      clusters: [
        { ...WEB, serving: 10, loss: { ...LOSS, nodes: [gone("a:1"), gone("b:1")], state: "kept out" } },
      ],
    },
    "10 of 12 nodes of web serve. a:1 and b:1 have been kept out since 03:07:00 UTC. Both proxies leave it out.",
  ],
  [
    "nodes that went one after the other",
    { clusters: [{ ...WEB, serving: 10, loss: { ...LOSS, nodes: [gone("b:1", 2), gone("a:1")] } }] },
    "10 of 12 nodes of web serve. a:1 and b:1 are down, the first since 03:07:00 UTC. Both proxies leave it out.",
  ],
  [
    "clusters that were lost one after the other, each with its last node",
    {
      clusters: [
        { ...WEB, serving: 0, loss: { ...LOSS, nodes: [gone("a:1", 9), gone("b:1", 2)] } },
        { ...SESSIONS, serving: 0, loss: LOSS },
      ],
    },
    "Nobody serves sessions and web, the first since 03:07:00 UTC.",
  ],
  [
    "a node that somebody drains",
    { clusters: [{ ...WEB, nodes: 11, judged: 11, serving: 11, setAside: 1 }], changedAtMs: NOW_MS },
    "Calm. All 11 nodes serve, 1 is set aside.",
  ],
  [
    "a coordinator that is gone",
    { missing: [gone("c2", 1)], subjects: ["coordinators"] },
    "All 15 nodes serve. Coordinator c2 has been missing since 03:09:00 UTC.",
  ],
  [
    "coordinators that went one after the other",
    { missing: [gone("c2", 1), gone("c3", 2)], subjects: ["coordinators"] },
    "All 15 nodes serve. Coordinators c3 and c2 are missing, the first since 03:08:00 UTC.",
  ],
  [
    "an etcd that fails",
    { leaderless: { missing: [], withoutEtcd: "c1", sinceMs: NOW_MS - MINUTE_MS } },
    "c1 cannot use etcd. Nothing has been decided since 03:09:00 UTC; proxies keep what they have.",
  ],
  [
    "a leader without a majority",
    { missing: [gone("c2"), gone("c3")], isMajorityAway: true },
    "c2 and c3 have been missing since 03:07:00 UTC. No majority is left to call a node down.",
  ],
  [
    "an election",
    { leaderless: { missing: [], sinceMs: NOW_MS } },
    "The coordinators are choosing a leader. Nothing is decided; proxies keep what they have.",
  ],
  [
    "something beside the nodes",
    { subjects: ["agent web-27", "trigger web/tell"] },
    "All 15 nodes serve, but agent web-27 and trigger web/tell need a look.",
  ],
];

for (const [name, changes, expected] of situations) {
  test(`the headline of ${name}`, () => {
    assert.equal(headlineOf({ ...CALM, ...changes }), expected);
  });
}
