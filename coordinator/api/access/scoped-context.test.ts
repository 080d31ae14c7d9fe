import assert from "node:assert/strict";
import { test } from "node:test";

import type { Grant } from "../../../common/auth/roles.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { fakeReplica, nodeRecord } from "../../../test/support/fake-replica.js";
import { haproxyConfig } from "../../../test/support/haproxy-views.js";
import type { ControlContext } from "../context.js";
import { headlineOf } from "../status/headline.js";
import { headlineInputOf } from "../status/headline-input.js";
import { scopedContext } from "./scoped-context.js";

test("the headline mentions only the clusters that the caller may see", () => {
  const context = fakeContext();
  const headlineFor = (clusters: Grant["clusters"]): string =>
    headlineOf(headlineInputOf(scopedContext({ clusters }, context), []));

  assert.match(headlineFor(null), /^No healthy nodes in shop since/);
  assert.match(headlineFor(["web"]), /^1 of 2 nodes of web is healthy\. web-2:80 has been down since/);
  assert.equal(headlineFor(["mail"]), "The only node is healthy.");
});

test("load balancers and pending node declarations are filtered to the caller's clusters", () => {
  const { balancers, declarations } = scopedContext({ clusters: ["web"] }, fakeContext());

  assert.deepEqual(
    balancers.balancers().map(({ name }) => name),
    ["of-all", "of-web"],
  );
  assert.deepEqual(
    declarations.waitingOf("a1").map(({ cluster }) => cluster),
    ["web"],
  );
  assert.deepEqual(declarations.sourceProblemsOf("a1"), [{ cluster: "web" }]);
});

/** `shop` has no healthy node, and `web` has one of two. */
function fakeContext(): ControlContext {
  const configs = [
    haproxyConfig({ name: "of-all", clusters: ["shop", "web", "mail"] }),
    haproxyConfig({ name: "of-shop", clusters: ["shop"] }),
    haproxyConfig({ name: "of-web", clusters: ["web"] }),
  ];
  const replica = fakeReplica(configs, [
    nodeRecord("shop", "shop-1:80", { state: "down" }),
    nodeRecord("web", "web-1:80"),
    nodeRecord("web", "web-2:80", { state: "down" }),
    nodeRecord("mail", "mail-1:25"),
  ]);
  return {
    replica,
    clock: new VirtualClock(),
    log: { leadership: () => ({ leaderId: "c1", term: 1, isLeader: true }) },
    tier: { members: () => [], knownAtMs: () => null },
    balancers: { balancers: () => configs.map(({ name }) => ({ name, proxies: [] })) },
    knowledge: { doubtOf: () => null },
    declarations: {
      waitingOf: () => ["web", "shop"].map((cluster) => ({ cluster, addr: "a:1" })),
      sourceProblemsOf: () => ["web", "shop", ""].map((cluster) => ({ cluster })),
    },
  } as unknown as ControlContext;
}
