import assert from "node:assert/strict";
import { test } from "node:test";
import { shortCause, incidentText } from "./incident-text.js";
import type { AffectedCluster, IncidentReport } from "../model/incident.js";

const SINCE_MS = Date.UTC(2026, 0, 1, 3, 7);
const BEGAN = "The incident began at 03:07:00 UTC.";
const THREE = "10.0.0.1:80, 10.0.0.2:80 and 10.0.0.3:80 in web";

test("the title and text are right for any number of nodes and clusters, with or without a primary", () => {
  const cases: readonly (readonly [readonly AffectedCluster[], string, string])[] = [
    [
      [affectedCluster("web", 1, 1)],
      "web: 1 of 1 node down",
      "10.0.0.1:80 in web is down (refused). No healthy nodes remain.",
    ],
    [
      [affectedCluster("web", 5, 2)],
      "web: 2 of 5 nodes down",
      "10.0.0.1:80 and 10.0.0.2:80 in web are down (refused). 3 of 5 nodes remain.",
    ],
    [
      [affectedCluster("web", 500, 400)],
      "web: 400 of 500 nodes unhealthy",
      `${THREE} are down (refused); 397 more nodes are unhealthy. 100 of 500 nodes remain.`,
    ],
    [
      [affectedCluster("api", 1, 1), affectedCluster("web", 2, 1)],
      "api and web: 2 of 3 nodes down",
      "10.0.0.1:80 in api is down (refused). No healthy nodes remain. 10.0.0.1:80 in web is down (refused). 1 of 2 nodes remains.",
    ],
    [
      [{ ...affectedCluster("cache", 3, 0), lacksPrimary: true }],
      "cache: no primary",
      "cache has no healthy primary.",
    ],
    [
      [{ ...affectedCluster("cache", 3, 1), lacksPrimary: true }],
      "cache: 1 of 3 nodes down, no primary",
      "10.0.0.1:80 in cache is down (refused). 2 of 3 nodes remain. There is no healthy primary.",
    ],
  ];

  for (const [clusters, title, text] of cases)
    assert.deepEqual(textOf(clusters), { title, text: `${text} ${BEGAN}` });
});

test("each node is named with its own state and cause", () => {
  const examples = [
    { addr: "a:1", state: "down", cause: "refused" },
    { addr: "b:1", state: "degraded", cause: "slow" },
    { addr: "c:1", state: "healthy", cause: "passed 2 times in a row" },
  ] as const;

  assert.deepEqual(textOf([{ ...affectedCluster("web", 9, 3), healthy: 6, examples }]), {
    title: "web: 3 of 9 nodes unhealthy",
    text: `a:1 in web is down (refused); b:1 is degraded (slow); c:1 is out of rotation (flapping). 6 of 9 nodes are healthy. ${BEGAN}`,
  });
});

test("a message about 50 clusters describes three and counts the others", () => {
  const { text } = textOf(Array.from({ length: 50 }, (_, at) => affectedCluster(`c${at}`, 2, 1)));

  assert.match(
    text,
    / in c2 is down [^;]* 47 more clusters are affected \(c3, c4, c5 and 44 more\)\. The incident/,
  );
});

test("the message about a resolved incident gives its duration", () => {
  assert.deepEqual(
    textOf([affectedCluster("web", 500, 400)], { phase: "over", untilMs: SINCE_MS + 252_000 }),
    {
      title: "web: resolved after 4 min 12 s",
      text: `The incident in web was resolved after 4 min 12 s. At the worst point, ${THREE} were down (refused); 397 more nodes were unhealthy.`,
    },
  );
});

test("a cause is shown in plain words, without the system error", () => {
  const refused = "http: refused (connect ECONNREFUSED 10.0.0.1:80)";
  const example = { addr: "10.0.0.1:80", state: "down" as const, cause: refused };
  const clusters = [{ ...affectedCluster("web", 3, 1), examples: [example] }] as const;
  const report = { id: "1", phase: "opened", sinceMs: SINCE_MS, untilMs: null, acknowledged: null } as const;

  assert.equal(
    incidentText({ ...report, clusters }, SINCE_MS).text,
    `10.0.0.1:80 in web is down (http: refused). 2 of 3 nodes remain. ${BEGAN}`,
  );
  const causes = {
    "http: timedOut (no answer within 500 ms)": "http: timed out (no answer within 500 ms)",
    "basic: refused (connect ECONNREFUSED ::1:1; connect ECONNREFUSED 127.0.0.1:1)": "basic: refused",
    "http: badStatus (status 503, expected 200)": "http: bad status (status 503, expected 200)",
    "its process has exited": "its process has exited",
  };
  for (const [cause, expected] of Object.entries(causes)) assert.equal(shortCause(cause), expected);
});

function textOf(clusters: readonly AffectedCluster[], overrides: Partial<IncidentReport> = {}) {
  const [first, ...others] = clusters;
  assert.ok(first !== undefined);
  const report = { id: "1", phase: "opened", sinceMs: SINCE_MS, untilMs: null, acknowledged: null } as const;
  return incidentText({ ...report, clusters: [first, ...others], ...overrides }, SINCE_MS + 300_000);
}

function affectedCluster(name: string, nodes: number, lost: number): AffectedCluster {
  const examples = Array.from({ length: Math.min(lost, 3) }, (_, at) => ({
    addr: `10.0.0.${at + 1}:80`,
    state: "down" as const,
    cause: "refused",
  }));
  return { name, nodes, lost, examples, lacksPrimary: false };
}
