import assert from "node:assert/strict";
import { test } from "node:test";

import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { nodeKey } from "../../common/model/node.js";
import { envoyConfig } from "../../test/support/envoy-golden.js";
import { fakeReplica, nodeRecord } from "../../test/support/fake-replica.js";
import { haproxyConfig } from "../../test/support/haproxy-views.js";
import { nginxConfig } from "../../test/support/nginx-golden.js";
import { fc, runs } from "../../test/support/properties.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { renderBalancer } from "./render.js";

const CONFIGS: Readonly<Record<string, BalancerConfig>> = {
  haproxy: haproxyConfig({ clusters: ["web", "api"] }),
  nginx: nginxConfig({ clusters: ["web", "api"] }),
  envoy: { ...envoyConfig(), clusters: ["web", "api"] },
};

const changed = fc.record({
  at: fc.nat(5),
  place: fc.constantFrom("in" as const, "out" as const, "draining" as const),
  ip: fc.constantFrom(undefined, "10.9.9.9", "127.0.0.1"),
  attributes: fc.constantFrom({}, { weight: 3 }, { weight: -1 }, { backup: true }, { ssl: true, sni: "a" }),
  state: fc.constantFrom("healthy" as const, "unknown" as const),
  /** Whether a loopback address is rendered depends on the number of hosts. */
  hosts: fc.integer({ min: 1, max: 2 }),
  host: fc.constantFrom("10.0.0.1", "db.example", "fe80::1%eth0"),
});

for (const [kind, config] of Object.entries(CONFIGS)) {
  test(`the ${kind} rendering is the same with a warm and a cold cache`, () => {
    fc.assert(
      fc.property(fc.array(changed, { maxLength: 12 }), (changes) => {
        const replica = fakeReplica([config], []);
        for (const { at, place, ip, attributes, host, state, hosts } of changes) {
          const addr = host.includes(":") ? `[${host}]:${80 + at}` : `${host}:${80 + at}`;
          const cluster = at % 2 === 0 ? "web" : "api";
          const node = nodeRecord(cluster, addr, { attributes, state, ...(ip === undefined ? {} : { ip }) });
          replica.nodes.set(nodeKey(node), { ...node, rotation: { ...node.rotation, place } });
          const agents = ["a", "b"].slice(0, hosts).map((id) => [id, { networkIdentity: id }] as const);
          Object.assign(replica.state, { agents: new Map(agents) });

          const warm = renderBalancer(replica.state, config);

          assert.deepEqual(warm, renderBalancer(copyOf(replica.state), structuredClone(config)));
        }
      }),
      runs(30),
    );
  });
}

/** A copy of the state that misses every cache. */
function copyOf(state: StateView): StateView {
  const nodes = new Map<string, NodeRecord>(
    [...state.nodes].map(([key, node]) => [key, structuredClone(node)]),
  );
  return Object.create(state, { nodes: { value: nodes } }) as StateView;
}
