import assert from "node:assert/strict";
import { test } from "node:test";

import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { generationOf } from "../../common/model/generation.js";
import { envoyConfig } from "../../test/support/envoy-golden.js";
import { fakeReplica, nodeRecord } from "../../test/support/fake-replica.js";
import { haproxyConfig } from "../../test/support/haproxy-views.js";
import { nginxConfig } from "../../test/support/nginx-golden.js";
import type { NodeRecord, StateView } from "../state/model.js";
import type { MemberRecord } from "../state/tier/model.js";
import { balancerView } from "./balancer-view.js";
import { NO_RETRY_COMMENT, TUNNEL_COMMENT } from "./nginx/comments.js";
import { renderBalancer } from "./render.js";

const template = haproxyConfig({
  type: "template",
  template: "{% for node in cluster.nodes %}{{ node.host }} at {{ node.ip }}\n{% endfor %}",
});

function textOf(settings: BalancerConfig, node: NodeRecord): string {
  const rendering = renderBalancer(fakeReplica([settings], [node]).state, settings);
  assert.equal(rendering.kind, "rendered");
  return rendering.files[0]?.text ?? "";
}

test("every kind of proxy gets the IP address that the checks resolved", () => {
  const moved = nodeRecord("web", "shop.example:8080", { ip: "2001:db8::7" });

  assert.match(textOf(haproxyConfig(), moved), /server shop\.example:8080 \[2001:db8::7\]:8080\n/);
  assert.match(textOf(nginxConfig(), moved), /server \[2001:db8::7\]:8080 /);
  assert.match(textOf(template, moved), /^shop\.example at 2001:db8::7$/m);
  const envoy = textOf(envoyConfig(), moved);
  assert.match(envoy, /"address":\s*"2001:db8::7"/);
  assert.match(envoy, /"EDS"/);
  assert.doesNotMatch(envoy, /STRICT_DNS/);
});

test("HAProxy resolves a name itself if no IP address is known or the node sets resolvers", () => {
  const unresolved = nodeRecord("web", "shop.example:8080");
  const resolved = nodeRecord("web", "shop.example:8080", {
    ip: "10.0.0.7",
    attributes: { resolvers: "dns" },
  });

  for (const node of [unresolved, resolved])
    assert.match(textOf(haproxyConfig(), node), /server shop\.example:8080 shop\.example:8080 .*init-addr/);
});

test("a resolved loopback address is not rendered if there are several hosts", () => {
  const node = nodeRecord("web", "shop.example:80", { ip: "127.0.1.1" });
  const { state } = fakeReplica([haproxyConfig()], [node]);
  const member = (id: string, networkIdentity: string) =>
    [id, { id, networkIdentity, removedAtMs: null } as MemberRecord] as const;
  const ipWith = (...members: readonly (readonly [string, MemberRecord])[]) =>
    balancerView({ ...state, members: new Map(members) }, haproxyConfig()).clusters[0]?.nodes[0]?.ip;

  assert.equal(ipWith(member("c1", "here"), member("c2", "here")), "127.0.1.1");
  assert.equal(ipWith(member("c1", "here"), member("c2", "there")), undefined);
});

test("a cluster without any decision uses all nodes except those with an override", () => {
  const unknown = { state: "unknown" } as const;
  const drained = { kind: "drain", reason: "", untilMs: null } as const;
  const out = { place: "out", rule: "overlay", sinceMs: 0 } as const;
  const placesOf = (state: StateView) =>
    balancerView(state, haproxyConfig()).clusters[0]?.nodes.map(({ place }) => place);
  const nodes = [
    nodeRecord("web", "10.0.0.1:80", unknown),
    nodeRecord("web", "10.0.0.2:80", { ...unknown, overlay: drained, rotation: out }),
  ];

  assert.deepEqual(placesOf(fakeReplica([haproxyConfig()], nodes).state), ["in", "out"]);
  const decided = [...nodes, nodeRecord("web", "10.0.0.3:80")];
  assert.deepEqual(placesOf(fakeReplica([haproxyConfig()], decided).state), ["out", "out", "in"]);
});

test("nginx files keep the comments of the last release until all coordinators are upgraded", () => {
  const settings = nginxConfig({ frontends: { web: { bind: [":80"], options: [] } } });
  const { state } = fakeReplica([settings], [nodeRecord("web", "10.0.0.1:80")]);
  const commentsAt = (level: number): readonly string[] => {
    const rendering = renderBalancer({ ...state, featureLevel: { level, version: "" } }, settings);
    assert.equal(rendering.kind, "rendered");
    const text = rendering.files[0]?.text ?? "";
    assert.equal(rendering.generation, generationOf(text));
    return text.match(/(?<=^ +)#.*/gm) ?? [];
  };

  assert.deepEqual(commentsAt(15), [
    "# A WebSocket may be silent for long.",
    "# What changes something is never sent twice.",
  ]);
  assert.deepEqual(commentsAt(16), [TUNNEL_COMMENT, NO_RETRY_COMMENT]);
});
