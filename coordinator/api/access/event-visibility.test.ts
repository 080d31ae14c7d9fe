import assert from "node:assert/strict";
import { test } from "node:test";

import { fakeReplica } from "../../../test/support/fake-replica.js";
import { haproxyConfig } from "../../../test/support/haproxy-views.js";
import type { EventRecord } from "../../state/model.js";
import { isEventVisible } from "./event-visibility.js";

test("a caller limited to some clusters sees no event that reveals other clusters", () => {
  const configs = [
    haproxyConfig({ name: "of-web", clusters: ["shop", "web"] }),
    haproxyConfig({ name: "of-shop", clusters: ["shop"] }),
  ];
  const { state } = fakeReplica(configs, []);
  const sees = (clusters: readonly string[] | null, type: string, more: object = {}): boolean =>
    isEventVisible({ clusters }, { type, cluster: "", data: {}, ...more } as unknown as EventRecord, state);

  for (const [isVisible, type, more] of [
    [true, "state", { cluster: "web" }],
    [false, "state", { cluster: "shop" }],
    [true, "delivery.failed", { data: { balancer: "of-web" } }],
    [false, "delivery.failed", { data: { balancer: "of-shop" } }],
    [false, "rollout", { data: { balancer: "of-one-that-is-gone" } }],
    [false, "config", { data: { added: ["shop"] } }],
    [false, "token.created", {}],
    [true, "leader", {}],
    [true, "agent.lost", {}],
  ] as const) {
    assert.equal(sees(["web"], type, more), isVisible, `${type} ${JSON.stringify(more)}`);
    assert.equal(sees(null, type, more), true);
  }
});
