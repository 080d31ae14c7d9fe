/** A site's resolver may send the agent a whole domain, or only a part of it. */
import assert from "node:assert/strict";
import type { Resolver } from "node:dns/promises";
import { test } from "node:test";

import type { ServiceNode } from "../../common/model/discovery/services.js";
import { servicesOfCluster, startDns } from "../support/dns.js";
import { recipeOf, startResolver } from "../support/resolvers.js";
import type { ResolverName } from "../support/resolvers.js";

const WEB = servicesOfCluster("web", [{ addr: "10.0.0.1:80", isPrimary: true }]);

/** The record types that each name has, without its domain. Null for a name that does not exist. */
const NAMES: Readonly<Record<string, readonly string[] | null>> = {
  service: [],
  "web.service": ["A", "SRV"],
  "primary.web.service": ["A", "SRV"],
  "_tcp.web.service": [],
  "_http._tcp.web.service": ["A", "SRV"],
  "nope.web.service": null,
  "nope.service": null,
  "a.nope.service": null,
  "service.dc1": [],
  "web.service.dc1": ["A", "SRV"],
  "10-0-0-1.addr": ["A"],
  node: null,
  "host.node": null,
};
const ZONES = ["duck", "consul"].flatMap((domain) =>
  ["", "service.", "service.dc1.", "web.service.", "nope.service.", "node."].map((part) => part + domain),
);

/** Changes a recipe so that it forwards one zone alone. */
const FOR_ZONE: Readonly<Record<ResolverName, (recipe: string, zone: string) => string>> = {
  BIND: (recipe, zone) => recipe.replace(/zone "addr[^]*/, "").replaceAll(/"(service\.)?duck"/g, `"${zone}"`),
  Unbound: (recipe, zone) => recipe.replaceAll("duck", zone),
  dnsmasq: (recipe, zone) => recipe.replaceAll("duck", zone),
};

test("BIND with the manual's settings resolves a service and the targets of its SRV records", async (t) => {
  const resolver = await startResolver(t, "BIND", await recipeOf("BIND", await startDns(t, WEB)));

  await assertResolvesZone(resolver, "service.duck");
  const [record] = await resolver.resolveSrv("web.service.duck");
  assert.deepEqual(await resolver.resolve4(record?.name ?? ""), ["10.0.0.1"]);
});

for (const name of ["BIND", "Unbound", "dnsmasq"] as const) {
  for (const zone of ZONES) {
    test(`${name} forwards ${zone} alone`, async (t) => {
      const recipe = FOR_ZONE[name](await recipeOf(name, await startDns(t, WEB)), zone);

      await assertResolvesZone(await startResolver(t, name, recipe), zone);
    });
  }

  test(`${name} does not remember that a service had no nodes`, async (t) => {
    const nodes = new Map<string, ServiceNode>();
    const agent = await startDns(t, new Map([["web", nodes]]));
    const recipe = FOR_ZONE[name](await recipeOf(name, agent), "service.duck");
    const resolver = await startResolver(t, name, recipe);
    assert.equal(await outcomeOf(resolver, "web.service.duck", "A"), "ENODATA");

    for (const [addr, node] of WEB.get("web") ?? []) nodes.set(addr, node);
    // Resolvers count in whole seconds, so a TTL of 0 lasts until the current second ends.
    await new Promise((resolve) => setTimeout(resolve, 1_100));

    assert.equal(await outcomeOf(resolver, "web.service.duck", "A"), "found");
  });
}

async function assertResolvesZone(resolver: Resolver, zone: string): Promise<void> {
  const domain = zone.split(".").at(-1) ?? "";
  const wanted: Record<string, string> = {};
  const actual: Record<string, string> = {};
  for (const [labels, types] of Object.entries(NAMES)) {
    const name = `${labels}.${domain}`;
    if (!`.${name}`.endsWith(`.${zone}`)) continue;
    // Addresses last: a cache must not draw wrong conclusions from the other responses.
    for (const type of ["SOA", "NS", "TXT", "AAAA", "SRV", "A"]) {
      const isFound = type === "SOA" || types?.includes(type) === true;
      wanted[`${name} ${type}`] = types === null ? "ENOTFOUND" : isFound ? "found" : "ENODATA";
      actual[`${name} ${type}`] = await outcomeOf(resolver, name, type);
    }
  }
  assert.notDeepEqual(wanted, {});
  assert.deepEqual(actual, wanted);
}

function outcomeOf(resolver: Resolver, name: string, type: string): Promise<string> {
  return resolver.resolve(name, type).then(
    () => "found",
    ({ code }: { code: string }) => code,
  );
}
