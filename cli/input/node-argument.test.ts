import assert from "node:assert/strict";
import { test } from "node:test";

import { splitNode } from "./node-argument.js";

test("splitNode() accepts all three ways to name a node", () => {
  assert.deepEqual(splitNode("web", "10.0.0.1:80"), { cluster: "web", addr: "10.0.0.1:80" });
  assert.deepEqual(splitNode("web/10.0.0.1:80", undefined), { cluster: "web", addr: "10.0.0.1:80" });
  assert.deepEqual(splitNode("10.0.0.1:80", undefined), { cluster: null, addr: "10.0.0.1:80" });
});

test("splitNode() does not mistake a socket path for CLUSTER/ADDR", () => {
  assert.deepEqual(splitNode("unix:/run/a.sock", undefined), { cluster: null, addr: "unix:/run/a.sock" });
  assert.deepEqual(splitNode("/run/a.sock", undefined), { cluster: null, addr: "unix:/run/a.sock" });
  assert.deepEqual(splitNode("web//run/a.sock", undefined), { cluster: "web", addr: "unix:/run/a.sock" });
});

test("splitNode() returns canonical addresses", () => {
  assert.deepEqual(splitNode("web", "tcp://EXAMPLE.org:80"), { cluster: "web", addr: "example.org:80" });
  assert.deepEqual(splitNode("web/[2001:DB8:0::1]:80", undefined), {
    cluster: "web",
    addr: "[2001:db8::1]:80",
  });
});

test("splitNode() refuses an address without a port", () => {
  assert.throws(() => splitNode("web", "10.0.0.1"), {
    code: "INVALID_ARGUMENT",
    message: /"10.0.0.1": expected host:port/,
  });
});
