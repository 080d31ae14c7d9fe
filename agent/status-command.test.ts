import assert from "node:assert/strict";
import { test } from "node:test";
import { describeAgentStatus } from "./status-command.js";
import type { AgentStatus } from "./status.js";

test("the status aligns wide characters, and keeps an error with line breaks on its row", () => {
  const stream = { address: "a:1", coordinator: "鸭子", state: "waiting", nodes: 1, buffered: 0, dropped: 0 };
  const status = {
    uptimeMs: 130_000,
    checks: { checks: 1, latenessP99Ms: 0 },
    selfDoubt: { level: 0 },
    streams: [{ ...stream, error: "one\n two" }],
    proxies: [],
    servers: [],
  } as unknown as AgentStatus;

  const lines = describeAgentStatus(status).split("\n");

  assert.match(lines[0] ?? "", /, up 2m$/);
  assert.deepEqual(lines.slice(-3), [
    "COORDINATOR  ID    STATE    NODES  BUFFERED  DROPPED  ERROR",
    "a:1          鸭子  waiting  1      0         0        one two",
    "",
  ]);
});

test("the status lists proxies with their errors, and servers with their registration", () => {
  const status = {
    uptimeMs: 0,
    checks: { checks: 0, latenessP99Ms: 0 },
    selfDoubt: { level: 0 },
    streams: [],
    proxies: [
      {
        balancer: "edge",
        kind: "nginx",
        appliedGeneration: "ab12",
        observedGeneration: "",
        error: "stopped",
      },
    ],
    servers: [{ name: "web-1", cluster: "web", addr: "a:80", phase: "starting", isRegistered: false }],
  } as unknown as AgentStatus;

  assert.deepEqual(describeAgentStatus(status).split("\n").slice(-6, -1), [
    "BALANCER  TYPE   APPLIED  OBSERVED  ERROR",
    "edge      nginx  ab12     -         stopped",
    "",
    "SERVER  CLUSTER  ADDR  PHASE     REGISTERED",
    "web-1   web      a:80  starting  no",
  ]);
});
