import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceNode, Services } from "../../common/model/services.js";
import { digestOf } from "../../common/wire/services.js";
import { ServicesTold } from "./services-told.js";

const WEB = nodes("10.0.0.1:80", "10.0.0.2:80");
const ALL: Services = new Map([
  ["web", WEB],
  ["shop", nodes("10.0.0.3:80")],
]);

test("an agent is told everything once, then what changes, and nothing that it knows from before", () => {
  const [fresh, returning] = [new ServicesTold("", {}), new ServicesTold(digestOf(ALL), {})];

  assert.deepEqual(said(fresh, ALL), { isFull: true, changed: ["web", "shop"], removed: [] });
  assert.equal(said(fresh, ALL), null);
  assert.equal(said(returning, ALL), null);
  for (const told of [fresh, returning])
    assert.deepEqual(said(told, new Map([["web", nodes("10.0.0.1:80")]])), {
      isFull: false,
      changed: ["web"],
      removed: ["shop"],
    });
});

test("an agent whose certificate names clusters hears of no others, whatever happens to them", () => {
  const told = new ServicesTold("", { clusters: ["web"] });

  assert.deepEqual(said(told, ALL), { isFull: true, changed: ["web"], removed: [] });
  assert.equal(said(told, new Map([["web", WEB]])), null);
});

function nodes(...addrs: readonly string[]): ReadonlyMap<string, ServiceNode> {
  const rest = { ip: "", weight: 1, isBackup: false, isActive: true, isPrimary: false, isReplica: false };
  return new Map(addrs.map((addr) => [addr, { addr, ...rest, networkIdentity: "" }]));
}

function said(told: ServicesTold, services: Services) {
  const response = told.next({ term: 1, index: 1 }, services);
  if (response?.message?.case !== "services") return null;
  const { isFull, changed = [], removed } = response.message.value;
  return { isFull, changed: changed.map(({ cluster }) => cluster), removed };
}
