import assert from "node:assert/strict";
import { test } from "node:test";

import type { AgentJson } from "../../live/model.js";
import { matchesText, withMeasurements } from "./agent-list.js";

const AGENT: AgentJson = {
  id: "a1",
  host: "DB-7",
  servesSentinel: false,
  zone: "eu-1",
  labels: { role: "cache" },
  version: "1.2.0",
  state: "connected",
  since: null,
  nodes: 1,
  selfDoubt: 0,
  selfDoubtCause: "",
  proxies: [],
  heartbeatAgeMs: 0,
  waiting: [],
  certificateEnds: null,
  drain: null,
  addresses: ["10.0.0.7"],
  atOldAddress: [],
};

function draining(state: string, connections: number): AgentJson {
  const nodes = [{ cluster: "web", addr: "10.0.0.7:80", state, problem: "", connections }];
  return { ...AGENT, drain: { by: "", reason: "", since: null, until: null, isEmpty: false, nodes } };
}

test("the filter matches the ID, the host, a label or an address, in any case", () => {
  for (const filter of ["", " a1 ", "db-7", "ROLE=cache", "10.0.0.7"])
    assert.ok(matchesText(AGENT, filter), filter);
  assert.equal(matchesText(AGENT, "a2"), false);
});

test("polled overload and connections are shown, unless the stream has made them obsolete", () => {
  const polled = [{ ...draining("draining", 3), selfDoubt: 2 }];
  const merged = (agent: AgentJson) => withMeasurements([agent], polled)[0];

  assert.equal(merged(AGENT)?.selfDoubt, 2);
  assert.equal(merged(AGENT)?.drain, null);
  assert.equal(merged(draining("draining", 9))?.drain?.nodes[0]?.connections, 3);
  assert.equal(merged(draining("empty", 0))?.drain?.nodes[0]?.connections, 0);
  assert.equal(merged({ ...AGENT, state: "lost" })?.selfDoubt, 0);
});
