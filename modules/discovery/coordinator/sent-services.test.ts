import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceNode, ServiceNodes, Services } from "../../../common/model/discovery/services.js";
import { servicesDigest } from "../wire/services.js";
import { SERVICES_FORMAT, SentDiscovery } from "./sent-discovery.js";

const WEB = nodes("10.0.0.1:80", "10.0.0.2:80");
const ALL: Services = new Map([
  ["web", WEB],
  ["shop", nodes("10.0.0.3:80")],
]);

test("an agent receives the full lists once, then only changes, and nothing that it already has", () => {
  const [fresh, returning] = [
    new SentDiscovery(SERVICES_FORMAT, "", {}),
    new SentDiscovery(SERVICES_FORMAT, servicesDigest(ALL), {}),
  ];

  assert.deepEqual(nextUpdate(fresh, ALL), { isFull: true, changed: ["web", "shop"], removed: [] });
  assert.equal(nextUpdate(fresh, ALL), null);
  assert.deepEqual(nextUpdate(returning, ALL), { isFull: false, changed: [], removed: [] });
  for (const sent of [fresh, returning])
    assert.deepEqual(nextUpdate(sent, new Map([["web", nodes("10.0.0.1:80")]])), {
      isFull: false,
      changed: ["web"],
      removed: ["shop"],
    });
});

test("an agent receives nothing about clusters that its certificate does not cover", () => {
  const sent = new SentDiscovery(SERVICES_FORMAT, "", { clusters: ["web"] });

  assert.deepEqual(nextUpdate(sent, ALL), { isFull: true, changed: ["web"], removed: [] });
  assert.equal(nextUpdate(sent, new Map([["web", WEB]])), null);
});

function nodes(...addrs: readonly string[]): ReadonlyMap<string, ServiceNode> {
  const rest = { ip: "", weight: 1, isBackup: false, isActive: true, isPrimary: false, isReplica: false };
  return new Map(addrs.map((addr) => [addr, { addr, ...rest, networkIdentity: "" }]));
}

function nextUpdate(sent: SentDiscovery<ServiceNodes>, services: Services) {
  const response = sent.next({ term: 1, index: 1 }, services);
  if (response?.message?.case !== "services") return null;
  const { isFull, changed = [], removed } = response.message.value;
  return { isFull, changed: changed.map(({ cluster }) => cluster), removed };
}
