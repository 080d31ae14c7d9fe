import assert from "node:assert/strict";
import { test } from "node:test";
import { decode } from "dns-packet";
import type { RecordType } from "dns-packet";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { silentLogger } from "../../../common/logging/logger.js";
import type { Services } from "../../../common/model/discovery/services.js";
import { knownServices, query, rcodeOf, servicesOfCluster } from "../../../test/support/dns.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { DnsResponder } from "./dns-responder.js";

const SERVICES: Services = new Map([
  ...servicesOfCluster("web", [
    { addr: "10.0.0.1:80", tags: ["v2", "v1.5"], isPrimary: true },
    { addr: "10.0.0.2:80", tags: ["spare"], isBackup: true },
    { addr: "10.0.0.3:80", tags: ["v2", "standby"], isActive: false, isReplica: true },
  ]),
  ...servicesOfCluster("v2.api", [{ addr: "10.0.1.1:80" }]),
  ...servicesOfCluster("api", [{ addr: "10.0.1.2:80", tags: ["v2"] }]),
]);

test("tags select the nodes in rotation, under both domains and with the datacenter", async () => {
  const expected = {
    "V2.Web.service": "10.0.0.1",
    "v1.5.web.service": "10.0.0.1",
    "_web._v2.service": "10.0.0.1",
    "_web._v2": "10.0.0.1",
    "_http._tcp.v2.web.service": "10.0.0.1",
    "_web._replica.service": "10.0.0.3",
    "spare.web.service": "10.0.0.2",
    "v2.api.service": "10.0.1.1",
    "10-0-0-9.addr": "10.0.0.9",
    "standby.web.service": "NOERROR",
    "5.web.service": "NOERROR",
    "_v2.service": "NOERROR",
    _v2: "NOERROR",
    service: "NOERROR",
    "v3.web.service": "NXDOMAIN",
    "_web._v3.service": "NXDOMAIN",
    "_v3.service": "NXDOMAIN",
    "web.service.dc2": "NXDOMAIN",
    "web.node": "NXDOMAIN",
  };
  for (const origin of ["duck", "consul", "east.consul", "east.duck"])
    for (const [name, result] of Object.entries(expected)) {
      const response = await lookUp(`${name}.${origin}`);
      const ips = response.answers?.map((record) => (record.type === "A" ? record.data : "")).join();
      assert.equal(ips || rcodeOf(response), result, `${name}.${origin}`);
    }
});

test("the records of a response stay in the domain of the query", async () => {
  const { answers = [], additionals = [] } = await lookUp("v2.web.service.consul", "SRV");
  const parent = await lookUp("east.consul");

  assert.deepEqual(
    answers.map((record) => record.type === "SRV" && record.data.target),
    ["10-0-0-1.addr.consul"],
  );
  assert.deepEqual(
    additionals.map(({ name }) => name),
    ["10-0-0-1.addr.consul"],
  );
  assert.deepEqual(
    [rcodeOf(parent), parent.authorities?.map(({ name, type }) => `${name} ${type}`)],
    ["NOERROR", ["east.consul SOA"]],
  );
});

test("the domain consul is off by default, and fails while no services are known", async () => {
  assert.equal(rcodeOf(await lookUp("web.service.consul", "A", SERVICES, false)), "REFUSED");
  for (const name of ["web.service.consul", "v2.web.service.east.consul", "_web._v2.consul"])
    assert.equal(rcodeOf(await lookUp(name, "A", null)), "SERVFAIL", name);
});

async function lookUp(
  name: string,
  type: RecordType = "A",
  services: Services | null = SERVICES,
  dnsConsulDomain = true,
) {
  const responder = new DnsResponder({
    zone: { services: knownServices(services), ownIps: [], ipsOf: async () => [], random: seededRandom(1) },
    config: { recursors: [], dnsTrustedClients: [], datacenter: "east", dnsConsulDomain },
    clock: new VirtualClock(),
    logger: silentLogger,
  });
  const response = await responder.respond(query(name, type), { address: "127.0.0.1", isTcp: true });
  return decode(response ?? assert.fail("no response"));
}
