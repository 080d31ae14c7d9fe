import assert from "node:assert/strict";
import { test } from "node:test";

import { headlineOf } from "./headline.js";
import type { ClusterHealth, HeadlineInput } from "./headline.js";

const NOW_MS = Date.parse("2026-03-05T03:10:00Z");
const MINUTE_MS = 60_000;

const WEB: ClusterHealth = {
  name: "web",
  nodes: 12,
  assessed: 12,
  healthy: 12,
  lost: 0,
  lacksPrimary: false,
  setAside: 0,
  loss: null,
};
const SESSIONS: ClusterHealth = {
  ...WEB,
  name: "sessions",
  nodes: 3,
  assessed: 3,
  healthy: 3,
};
const HEALTHY: HeadlineInput = {
  nowMs: NOW_MS,
  leaderless: null,
  clusters: [WEB, SESSIONS],
  lateProxies: [],
  subjects: [],
  changedAtMs: NOW_MS - 276 * MINUTE_MS,
  missing: [],
  isQuorumLost: false,
};
const failed = (name: string, minutesAgo = 3) => ({ name, sinceMs: NOW_MS - minutesAgo * MINUTE_MS });
const LOSS = {
  nodes: [failed("10.0.4.27:8080")],
  state: "down",
  consequence: "Both proxies have taken it out of rotation",
};
const LAGGING = {
  name: "edge-2",
  sinceMs: NOW_MS - 2 * MINUTE_MS,
  consequence: "It may still send requests to 10.0.4.27:8080",
};

const situations: readonly (readonly [string, Partial<HeadlineInput>, string])[] = [
  ["a healthy installation", {}, "All 15 nodes are healthy. Nothing has changed for 4 h 36 min."],
  ["a change a moment ago", { changedAtMs: NOW_MS - 1_000 }, "All 15 nodes are healthy."],
  [
    "an ejected node",
    { clusters: [WEB, { ...SESSIONS, ejected: 1 }], missing: [failed("c3")] },
    "All 3 nodes of sessions are healthy, but 1 is ejected for failing requests.",
  ],
  [
    "ejected nodes and a down node",
    {
      clusters: [
        { ...WEB, healthy: 11, lost: 1, ejected: 4 },
        { ...SESSIONS, ejected: 1 },
      ],
    },
    "11 of 12 nodes of web are healthy, but 4 healthy nodes are ejected for failing requests. Also affected: sessions.",
  ],
  ["an empty configuration", { clusters: [] }, "No clusters are configured."],
  [
    "a start",
    { clusters: [{ ...WEB, assessed: 4, healthy: 4, lost: 8 }] },
    "4 of 12 nodes checked, 8 unknown.",
  ],
  [
    "Redis without a primary",
    {
      clusters: [
        { ...WEB, healthy: 11, lost: 1 },
        {
          ...SESSIONS,
          healthy: 2,
          lost: 1,
          lacksPrimary: true,
          loss: { ...LOSS, nodes: [failed("10.0.3.11:6379")] },
        },
      ],
      lateProxies: [LAGGING],
    },
    "2 of 3 nodes of sessions are healthy. No primary is available. 10.0.3.11:6379 has been down since 03:07:00 UTC. Both proxies have taken it out of rotation. Also affected: web.",
  ],
  [
    "two Redis clusters, one without a primary",
    { clusters: [SESSIONS, { ...SESSIONS, name: "carts", healthy: 1, lost: 2, lacksPrimary: true }] },
    "1 of 3 nodes of carts is healthy. No primary is available.",
  ],
  [
    "a cluster that is down",
    {
      clusters: [
        { ...WEB, healthy: 0, lost: 12, loss: LOSS },
        { ...SESSIONS, healthy: 2, lost: 1, lacksPrimary: true },
      ],
    },
    "No healthy nodes in web since 03:07:00 UTC. Also affected: sessions.",
  ],
  [
    "a coordinator that the others reject",
    { leaderless: { missing: [{ name: "c1" }, { name: "c2" }], rejecting: ["c1", "c2"], sinceMs: null } },
    "No leader is elected. Connections between this coordinator and c1 and c2 are rejected. Load balancers keep their current configuration.",
  ],
  [
    "a proxy that is behind",
    { clusters: [{ ...WEB, healthy: 11, lost: 1 }], lateProxies: [LAGGING] },
    "Load balancer edge-2 has been out of sync since 03:08:00 UTC. It may still send requests to 10.0.4.27:8080.",
  ],
  [
    "several proxies behind",
    { lateProxies: [LAGGING, { ...LAGGING, name: "edge-3" }] },
    "Load balancers out of sync: edge-2 and edge-3.",
  ],
  [
    "a host that is behind with two balancers",
    { lateProxies: [{ ...LAGGING, sinceMs: LAGGING.sinceMs + 1_000, consequence: "" }, LAGGING] },
    "Load balancer edge-2 has been out of sync since 03:08:00 UTC. It may still send requests to 10.0.4.27:8080.",
  ],
  [
    "several proxies on the coordinator's host behind",
    {
      lateProxies: [
        { ...LAGGING, name: "the proxy of edge" },
        { ...LAGGING, name: "the proxy of shop" },
      ],
    },
    "Load balancers out of sync: the proxy of edge and the proxy of shop.",
  ],
  [
    "nodes lost in two clusters",
    {
      clusters: [
        { ...WEB, healthy: 11, lost: 1 },
        { ...SESSIONS, healthy: 2, lost: 1, loss: { ...LOSS, nodes: [failed("10.0.3.11:6379")] } },
      ],
    },
    "2 of 3 nodes of sessions are healthy. 10.0.3.11:6379 has been down since 03:07:00 UTC. Both proxies have taken it out of rotation. Also affected: web.",
  ],
  [
    "a majority lost",
    {
      clusters: [{ ...WEB, healthy: 0, lost: 12 }],
      leaderless: { missing: [{ name: "a" }, { name: "c" }], sinceMs: NOW_MS - 8 * MINUTE_MS },
    },
    "No leader since 03:02:00 UTC. Coordinators a and c are unreachable. Load balancers keep their current configuration.",
  ],
  [
    "clusters that are down or set aside as a whole",
    {
      clusters: [
        { ...WEB, healthy: 0, lost: 12, loss: LOSS },
        { ...SESSIONS, healthy: 0, lost: 3 },
      ],
    },
    "No healthy nodes in web and sessions.",
  ],
  [
    "flapping nodes",
    {
      clusters: [
        {
          ...WEB,
          healthy: 10,
          lost: 2,
          loss: { ...LOSS, nodes: [failed("a:1"), failed("b:1")], state: "flapping" },
        },
      ],
    },
    "10 of 12 nodes of web are healthy. a:1 and b:1 have been flapping since 03:07:00 UTC. Both proxies have taken it out of rotation.",
  ],
  [
    "nodes that failed at different times",
    {
      clusters: [
        { ...WEB, healthy: 10, lost: 2, loss: { ...LOSS, nodes: [failed("b:1", 2), failed("a:1")] } },
      ],
    },
    "10 of 12 nodes of web are healthy. a:1 (since 03:07:00 UTC) and b:1 are down. Both proxies have taken it out of rotation.",
  ],
  [
    "clusters that were lost one after the other, each with its last node",
    {
      clusters: [
        { ...WEB, healthy: 0, lost: 12, loss: { ...LOSS, nodes: [failed("a:1", 9), failed("b:1", 2)] } },
        { ...SESSIONS, healthy: 0, lost: 3, loss: LOSS },
      ],
    },
    "No healthy nodes in sessions (since 03:07:00 UTC) and web.",
  ],
  [
    "a cluster that is set aside as a whole",
    { clusters: [{ ...WEB, nodes: 0, assessed: 0, healthy: 0, setAside: 12 }, SESSIONS] },
    "All nodes of web are set aside.",
  ],
  [
    "a healthy node that cannot be checked any more",
    { clusters: [{ ...WEB, healthy: 11 }], subjects: ["node web/a:1"] },
    "11 of 12 nodes are healthy, but node web/a:1 needs attention.",
  ],
  [
    "a drained node",
    { clusters: [{ ...WEB, nodes: 11, assessed: 11, healthy: 11, setAside: 1 }], changedAtMs: NOW_MS },
    "All 11 nodes are healthy, 1 more is set aside.",
  ],
  [
    "a coordinator that is gone",
    { missing: [failed("c2", 1)], subjects: ["coordinators"] },
    "All 15 nodes are healthy. Coordinator c2 has been unreachable since 03:09:00 UTC.",
  ],
  [
    "coordinators that failed at different times",
    { missing: [failed("c2", 1), failed("c3", 2)], subjects: ["coordinators"] },
    "All 15 nodes are healthy. Coordinators c3 (since 03:08:00 UTC) and c2 are unreachable.",
  ],
  [
    "a coordinator with a full disk, and one that is gone",
    { missing: [failed("c3"), { ...failed("c2"), trouble: "disk-full" }] },
    "All 15 nodes are healthy. Coordinator c2 has a full disk. Coordinator c3 has been unreachable since 03:07:00 UTC.",
  ],
  [
    "a fault that only a newer version knows",
    { missing: [{ ...failed("c2"), trouble: "read-only" }] },
    "All 15 nodes are healthy. Coordinator c2 cannot write its log (read-only).",
  ],
  [
    "an etcd that fails",
    { leaderless: { missing: [{ name: "c1", trouble: "etcd-away" }], sinceMs: NOW_MS - MINUTE_MS } },
    "No leader since 03:09:00 UTC. Coordinator c1 cannot use etcd. Load balancers keep their current configuration.",
  ],
  [
    "a leader without a majority",
    { missing: [failed("c2"), failed("c3")], isQuorumLost: true },
    "Coordinators c2 and c3 have been unreachable since 03:07:00 UTC. Without a quorum, failed nodes cannot be marked down.",
  ],
  [
    "an election",
    { leaderless: { missing: [], sinceMs: NOW_MS } },
    "A leader election is in progress. Load balancers keep their current configuration.",
  ],
  [
    "problems that are not about nodes",
    { subjects: ["agent web-27", "trigger web/tell"] },
    "All 15 nodes are healthy, but agent web-27 and trigger web/tell need attention.",
  ],
];

for (const [name, changes, expected] of situations) {
  test(`the headline describes ${name}`, () => {
    assert.equal(headlineOf({ ...HEALTHY, ...changes }), expected);
  });
}
