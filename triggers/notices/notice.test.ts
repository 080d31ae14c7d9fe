import assert from "node:assert/strict";
import { test } from "node:test";
import { noticeOf } from "./notice.js";

test("what happened to nodes is told as people say it, for one as for several", () => {
  const text = (type: string, active: number, all: number, node: object | null = null): string => {
    const addrs = Array.from({ length: all }, (_, at) => `10.0.0.${at + 1}:80`);
    const event = { run: "1.0", type, cluster: "web", atMs: 0, allAddrs: addrs, node };
    return noticeOf(JSON.stringify({ ...event, activeAddrs: addrs.slice(0, active) })).text;
  };
  const node = { addr: "10.0.0.1:80", to: "down", cause: "tcp: refused (connect ECONNREFUSED 10.0.0.1:80)" };

  assert.equal(text("nodes", 1, 1), "web has 1 node now.");
  assert.equal(text("nodes", 2, 2), "web has 2 nodes now.");
  assert.equal(text("active", 1, 3), "1 of 3 nodes of web is in rotation now.");
  assert.equal(text("active", 0, 3), "0 of 3 nodes of web are in rotation now.");
  assert.equal(text("state", 2, 3, node), "10.0.0.1:80 of web is down (tcp: refused).");
});
