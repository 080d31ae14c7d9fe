import assert from "node:assert/strict";
import { test } from "node:test";
import { noticeOf } from "./notice.js";

test("node events are described in plain sentences, with correct plurals", () => {
  const text = (type: string, active: number, all: number, node: object | null = null): string => {
    const addrs = Array.from({ length: all }, (_, at) => `10.0.0.${at + 1}:80`);
    const event = { run: "1.0", type, cluster: "web", atMs: 0, allAddrs: addrs, node };
    return noticeOf(JSON.stringify({ ...event, activeAddrs: addrs.slice(0, active) })).text;
  };
  const node = { addr: "10.0.0.3:80", to: "down", cause: "tcp: refused (connect ECONNREFUSED 10.0.0.1:80)" };

  assert.equal(text("nodes", 1, 1), "web now has 1 node.");
  assert.equal(text("nodes", 2, 2), "web now has 2 nodes.");
  assert.equal(
    text("active", 1, 3),
    "web now has 1 of 3 nodes in rotation. Out of rotation: 10.0.0.2:80 and 10.0.0.3:80.",
  );
  assert.equal(text("active", 1, 1), "web now has 1 of 1 node in rotation.");
  assert.equal(text("state", 2, 3, node), "10.0.0.3:80 in web is down (tcp: refused).");
  // A throttled trigger gets only the last of two failures.
  assert.match(text("state", 1, 3, node), /\. Out of rotation: 10.0.0.2:80 and 10.0.0.3:80\.$/);
});
