import assert from "node:assert/strict";
import { test } from "node:test";

import { fixedPagePath, pathTo, readRoute } from "./route.js";

const among =
  (...names: string[]) =>
  (name: string) =>
    names.includes(name);
const routeAt = (path: string, ...clusters: string[]) =>
  readRoute(new URL(path, "http://localhost"), among(...clusters));

test("a node's path parses back to the same node, whatever its name", () => {
  for (const node of [
    { cluster: "web", addr: "10.0.0.1:80" },
    { cluster: "web", addr: "[2001:db8::1]:80" },
    { cluster: "my cluster", addr: "unix:/run/app/a b.sock" },
    { cluster: "proxies", addr: "10.0.0.1:80" },
    { cluster: "events", addr: "10.0.0.1:80" },
    { cluster: "clusters", addr: "10.0.0.1:80" },
    { cluster: "api", addr: "10.0.0.1:80" },
  ]) {
    assert.deepEqual(routeAt(`${pathTo(node)}?cut=12`, node.cluster), { page: "node", cut: 12, ...node });
  }
});

test("reserved paths take precedence over cluster names", () => {
  assert.deepEqual(routeAt("/"), { page: "overview" });
  assert.deepEqual(routeAt("/proxies", "proxies"), { page: "balancers" });
  assert.deepEqual(routeAt("/coordinators", "coordinators"), { page: "coordinators" });
  assert.deepEqual(routeAt("/web", "web"), { page: "cluster", cluster: "web" });
  assert.deepEqual(routeAt("/clusters/proxies", "proxies"), { page: "cluster", cluster: "proxies" });
});

test("a cluster that is named like a page keeps its URL, and the page stays reachable", () => {
  for (const name of ["incidents", "events", "balancers", "triggers", "agents", "configuration"] as const) {
    assert.deepEqual(routeAt(`/${name}`), { page: name });
    assert.deepEqual(routeAt(`/${name}`, name), { page: "cluster", cluster: name });
    assert.deepEqual(routeAt(fixedPagePath(name, { cluster: "web" }, among(name)), name), { page: name });
    assert.equal(fixedPagePath(name, {}, among()), `/${name}`);
  }
});

test("an unknown or malformed path is not found", () => {
  for (const path of ["/shop", "/clusters/shop", "/shop/10.0.0.1:80", "/incidents/7", "/%E0%A4%A"])
    assert.deepEqual(routeAt(path, "web"), { page: "notFound" }, path);
});
