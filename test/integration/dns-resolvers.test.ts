/** The agent's DNS server, queried by real load balancers and caching resolvers. */
import assert from "node:assert/strict";
import type { Resolver } from "node:dns/promises";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { servicesOfCluster, clusterOfSize, startDns, startRecursor } from "../support/dns.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { recipeOf, resolverAt, startResolver } from "../support/resolvers.js";
import { until } from "../support/until.js";

const SERVICES = new Map([
  ...clusterOfSize("web", 100),
  ...clusterOfSize("large", 180),
  ...servicesOfCluster("empty", []),
  ...servicesOfCluster("eu.cache", [{ addr: "10.0.0.1:6379", isPrimary: true }]),
]);

test("HAProxy finds every node by A and SRV records, with and without additional records", async (t) => {
  const folder = await temporaryFolder(t);
  const [file, masterSocket] = [join(folder, "haproxy.cfg"), join(folder, "m.sock")];
  const backends = {
    a: "web.service.duck:80",
    srv: "_web._tcp.service.duck",
    bare: "_large._tcp.service.duck",
  };
  const templates = Object.entries(backends).map(
    ([name, source]) =>
      `backend ${name}\n  server-template node 200 ${source} resolvers duck resolve-prefer ipv4 init-addr none\n`,
  );
  await writeFile(
    file,
    `defaults
  timeout connect 1s
  timeout client 1s
  timeout server 1s
resolvers duck
  nameserver agent 127.0.0.1:${await startDns(t, SERVICES)}
  accepted_payload_size 8192
frontend unused
  bind 127.0.0.1:${await freePort()}
${templates.join("")}`,
  );
  const haproxy = await startHaproxy({ files: [file], masterSocket });
  atEnd(t, () => haproxy.stop());
  const addressesIn = async (backend: string): Promise<number> =>
    new Set((await queryHaproxy(masterSocket, `@1 show servers state ${backend}`)).match(/ 127\.0\.1\.\d+ /g))
      .size;

  for (const [backend, count] of Object.entries({ a: 100, srv: 100, bare: 180 }))
    await until(
      async () => (await addressesIn(backend)) === count,
      `${count} addresses in backend ${backend}`,
    );
});

for (const name of ["Unbound", "dnsmasq"] as const) {
  test(`${name} with the manual's settings resolves every kind of name, and other names elsewhere`, async (t) => {
    const resolver = await startResolver(t, name, await recipeOf(name, await startDns(t, SERVICES)));

    await assertResolves(resolver);
    assert.deepEqual(await resolver.resolve4("other.example"), ["192.0.2.9"]);
  });
}

test("c-ares resolves all names through an agent with a recursor", async (t) => {
  const resolver = resolverAt(await startDns(t, SERVICES, [await startRecursor(t)]));

  await assertResolves(resolver);
  assert.deepEqual(await resolver.resolve4("other.example"), ["192.0.2.9"]);
});

async function assertResolves(resolver: Resolver): Promise<void> {
  // Negative answers first: a cache must not draw wrong conclusions from them.
  for (const name of ["_tcp.service", "_tcp.web.service", "cache.service", "empty.service", "addr"])
    await assert.rejects(resolver.resolve4(`${name}.duck`), { code: "ENODATA" }, name);
  await assert.rejects(resolver.resolve6("web.service.duck"), { code: "ENODATA" });
  await assert.rejects(resolver.resolve4("nope.service.duck"), { code: "ENOTFOUND" });
  assert.deepEqual(await resolver.resolveNs("duck"), ["ns.duck"]);
  assert.equal((await resolver.resolveSoa("duck")).minttl, 0);
  assert.equal((await resolver.resolve4("WEB.service.duck")).length, 100);
  for (const name of ["_web._tcp.service.duck", "_http._tcp.web.service.duck"])
    assert.equal((await resolver.resolveSrv(name)).length, 100, name);
  const [primary] = await resolver.resolveSrv("_redis._tcp.primary.eu.cache.service.duck");
  assert.deepEqual(await resolver.resolve4(primary?.name ?? ""), ["10.0.0.1"]);
}
