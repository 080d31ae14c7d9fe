import assert from "node:assert/strict";
import { test } from "node:test";

import { pathTo, readRoute } from "./route.js";

test("a node's path parses back to the same node, whatever its name", () => {
  for (const node of [
    { cluster: "web", addr: "10.0.0.1:80" },
    { cluster: "web", addr: "[2001:db8::1]:80" },
    { cluster: "my cluster", addr: "unix:/run/app/a b.sock" },
    { cluster: "proxies", addr: "10.0.0.1:80" },
    { cluster: "api", addr: "10.0.0.1:80" },
  ]) {
    const { pathname, search } = new URL(`${pathTo(node)}?cut=12`, "http://localhost");
    assert.deepEqual(readRoute({ pathname, search }), { page: "node", cut: 12, ...node });
  }
});

test("page paths take precedence over cluster names", () => {
  const pageAt = (pathname: string): unknown => readRoute({ pathname, search: "" });
  assert.deepEqual(pageAt("/"), { page: "overview" });
  assert.deepEqual(pageAt("/proxies"), { page: "proxies" });
  assert.deepEqual(pageAt("/web"), { page: "cluster", cluster: "web" });
  assert.deepEqual(pageAt("/clusters/proxies"), { page: "cluster", cluster: "proxies" });
});
