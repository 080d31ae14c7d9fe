import assert from "node:assert/strict";
import { test } from "node:test";
import { CHECKING_DISABLED, DNSSEC_OK, decode, encode } from "dns-packet";
import type { Answer, DecodedPacket, RecordType } from "dns-packet";
import { silentLogger } from "../../../common/logging/logger.js";
import type { Services } from "../../../common/model/discovery/services.js";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import {
  LOCAL_IDENTITY,
  servicesOfCluster,
  clusterOfSize,
  edns,
  knownServices,
  query,
  rcodeOf,
} from "../../../test/support/dns.js";
import { longTest } from "../../../test/support/effort.js";
import { DnsResponder } from "./dns-responder.js";
import type { DnsClient } from "./dns-responder.js";

const WEB = "web.service.duck";

test("a cluster's name resolves to its nodes in rotation, and to backup nodes only if there are no others", async () => {
  const web = servicesOfCluster("web", [
    { addr: "10.0.0.1:80" },
    { addr: "[fd00::1]:80" },
    { addr: "10.0.0.2:80", isBackup: true },
    { addr: "10.0.0.3:80", isActive: false },
    { addr: "unix:/run/web.sock" },
  ]);
  const backupOnly = servicesOfCluster("reserve", [{ addr: "10.0.0.2:80", isBackup: true }]);
  const services = new Map([...web, ...backupOnly]);

  assert.deepEqual(await lookUp(services, "web.service.duck"), { rcode: "NOERROR", found: ["10.0.0.1"] });
  assert.deepEqual((await lookUp(services, "WEB.Service.duck", "AAAA")).found, ["fd00::1"]);
  assert.deepEqual((await lookUp(services, "web.service.duck", "ANY")).found, ["10.0.0.1", "fd00::1"]);
  assert.deepEqual((await lookUp(services, "reserve.service.duck")).found, ["10.0.0.2"]);
});

test("SRV records carry the port, weight and backup priority, and their targets resolve to the addresses", async () => {
  const services = servicesOfCluster("web", [
    { addr: "10.0.0.1:8080", weight: 3 },
    { addr: "[fd00::1]:80", isBackup: true },
    { addr: "db.example.org:5432", ip: "10.9.9.9" },
    { addr: `${"a".repeat(64)}.example.org:80` },
  ]);
  const found = [
    "0 1 5432 db.example.org",
    "0 3 8080 10-0-0-1.addr.duck",
    "1 1 80 fd00-0-0-0-0-0-0-1.addr.duck",
  ];

  for (const name of ["web.service.duck", "_web._tcp.service.duck", "_http._tcp.web.service.duck"])
    assert.deepEqual((await lookUp(services, name, "SRV")).found, found);
  const { additionals = [] } = await responseTo(services, "web.service.duck", "SRV");
  assert.deepEqual(additionals.map(dataOf).sort(), ["10.0.0.1", "10.9.9.9", "fd00::1"]);
  assert.deepEqual((await lookUp(services, "10-0-0-1.addr.duck")).found, ["10.0.0.1"]);
  assert.deepEqual((await lookUp(services, "fd00-0-0-0-0-0-0-1.addr.duck", "AAAA")).found, ["fd00::1"]);
});

test("a role's name resolves to the nodes with that role, and the replica name falls back to the primary", async () => {
  const primary = { addr: "10.0.0.1:6379", isPrimary: true, isReplica: true };
  const replica = { addr: "10.0.0.2:6379", isActive: false, isReplica: true };
  const services = new Map([
    ...servicesOfCluster("cache", [primary, replica]),
    ...servicesOfCluster("alone", [primary]),
  ]);

  assert.deepEqual((await lookUp(services, "cache.service.duck")).found, ["10.0.0.1"]);
  assert.deepEqual((await lookUp(services, "primary.cache.service.duck")).found, ["10.0.0.1"]);
  assert.deepEqual((await lookUp(services, "replica.cache.service.duck")).found, ["10.0.0.2"]);
  assert.deepEqual((await lookUp(services, "replica.alone.service.duck")).found, ["10.0.0.1"]);
});

test("an unknown name is NXDOMAIN, a name without such a record is NODATA, and neither may be cached", async () => {
  const services = new Map([
    ...servicesOfCluster("web", [{ addr: "10.0.0.1:80" }]),
    ...servicesOfCluster("shop.front", []),
  ]);
  const rcode = async (name: string, type?: RecordType) => (await lookUp(services, name, type)).rcode;

  for (const name of ["nope.service.duck", "nope.duck", "x.addr.duck", "a.web.service.duck"])
    assert.equal(await rcode(name), "NXDOMAIN", name);
  for (const name of ["duck", "service.duck", "front.service.duck", "shop.front.service.duck"])
    assert.equal(await rcode(name), "NOERROR", name);
  assert.equal(await rcode("web.service.duck", "AAAA"), "NOERROR");
  assert.equal(await rcode("example.org"), "REFUSED");
  assert.equal(await rcode("duck.example.org"), "REFUSED");
  assert.equal((await lookUp(null, "web.service.duck")).rcode, "SERVFAIL", "no services received yet");
  const { authorities = [] } = await responseTo(services, "web.service.duck", "AAAA");
  const [authority] = authorities;
  assert.ok(authority?.type === "SOA" && authority.data.minimum === 0 && authority.ttl === 0);
});

test("an empty answer forbids caching also for clients that ignore the SOA record's TTL", async () => {
  for (const type of ["A", "AAAA", "SRV"]) {
    const { answers, authorities, additionals } = await responseTo(servicesOfCluster("web", []), WEB, type);
    const others = [...authorities, ...additionals].filter((each) => !["SOA", "OPT"].includes(each.type));

    assert.deepEqual([answers, Math.min(...others.map(({ ttl }) => ttl))], [[], 0], type);
  }
});

test("another host's loopback address is omitted, and a host name without a known IP address is resolved", async () => {
  const services = servicesOfCluster("web", [
    { addr: "127.0.0.1:80", networkIdentity: "another host" },
    { addr: "127.0.0.2:80", networkIdentity: LOCAL_IDENTITY },
    { addr: "seen.example.org:80", ip: "10.0.0.1" },
    { addr: "unseen.example.org:80" },
  ]);

  const { found } = await lookUp(services, "web.service.duck");

  assert.deepEqual(found, ["10.0.0.1", "10.0.0.7", "127.0.0.2"]);
});

test("every parent of a name that exists is NODATA, and every negative answer has the SOA record", async () => {
  const services = new Map([
    ...servicesOfCluster("web", [{ addr: "10.0.0.1:80" }]),
    ...servicesOfCluster("Shop.front", []),
  ]);
  const negative = async (name: string): Promise<string | undefined> => {
    const response = await responseTo(services, name, "TXT");
    assert.deepEqual(
      [response.flag_aa, response.answers, response.authorities?.map(dataOf)],
      [true, [], ["SOA"]],
    );
    return rcodeOf(response);
  };
  const leaves = [
    "_web._tcp.service",
    "_web._UDP.service",
    "_http._tcp.web.service",
    "_redis._tcp.primary.web.service",
    "_x._udp.replica.shop.front.service",
    "10-0-0-1.addr",
    "ns",
  ];

  for (const labels of leaves.map((leaf) => `${leaf}.DuCk`.split(".")))
    for (const name of labels.map((_, at) => labels.slice(at).join(".")))
      assert.equal(await negative(name), "NOERROR", name);
  for (const name of [
    "_tcp.nope.service",
    "_x._tcp.front.service",
    "_nope._tcp.service",
    "10.0.0.1.addr",
    "a.ns",
  ])
    assert.equal(await negative(`${name}.duck`), "NXDOMAIN", name);
});

test("the apex has SOA and NS records, also before any coordinator has sent the services", async () => {
  assert.deepEqual((await lookUp(null, "DUCK", "SOA")).found, ["SOA"]);
  assert.deepEqual((await lookUp(null, "duck", "NS")).found, ["ns.duck"]);
  assert.deepEqual((await lookUp(null, "duck", "ANY")).found, ["SOA", "ns.duck"]);
  assert.deepEqual((await lookUp(null, "ns.duck")).found, ["127.0.0.1"]);
  assert.equal((await lookUp(null, "nope.duck")).rcode, "NXDOMAIN");
});

test("a response repeats the question byte for byte", async () => {
  const { send } = agentWith(clusterOfSize("web", 1));
  const odd = query("a-b.service.duck");
  odd.set([0xff, ".".charCodeAt(0)], 13);
  const dotted = query("web-service.duck");
  dotted.write(".", 16);

  for (const data of [query("wEb.SerVice.duCK"), odd, dotted])
    assert.deepEqual((await send(data)).subarray(12, data.length), data.subarray(12));
  assert.equal(rcodeOf(decode(await send(dotted))), "NXDOMAIN");
  assert.equal(decode(await send(query("wEb.SerVice.duCK"))).answers?.[0]?.name, "wEb.SerVice.duCK");
});

test("a UDP response uses the client's EDNS size, and keeps its OPT record when it is truncated", async () => {
  const { send } = agentWith(clusterOfSize("web", 300));
  const within = async (...opt: Answer[]) => {
    const data = await send(query(WEB, "A", ...opt), { isTcp: false });
    const { flag_tc, answers = [], additionals = [] } = decode(data);
    return [data.length, flag_tc, answers.length, additionals.map(dataOf)];
  };

  assert.deepEqual(await within(), [498, true, 29, []]);
  assert.deepEqual(await within(edns(100)), [509, true, 29, ["OPT"]]);
  assert.deepEqual(await within(edns(4_844)), [4_829, true, 299, ["OPT"]]);
  assert.deepEqual(await within(edns(4_845)), [4_845, false, 300, ["OPT"]]);
});

test("additional records that do not all fit are left out, and the response is not truncated", async () => {
  const { send } = agentWith(clusterOfSize("web", 40));
  const within = async (bytes: number) => {
    const response = decode(await send(query(WEB, "SRV", edns(bytes)), { isTcp: false }));
    return [response.flag_tc, response.answers?.length, response.additionals?.length];
  };

  assert.deepEqual(await within(2_000), [false, 40, 1]);
  assert.deepEqual(await within(3_000), [false, 40, 41]);
});

longTest("untrusted clients get large UDP responses only up to a size and a rate", async () => {
  const { send, clock } = agentWith(clusterOfSize("web", 600), ["203.0.113.0/24", "2001:db8::/32"]);
  const data = query(WEB, "A", edns(65_535));
  const bytesFor = async (address: string, isTcp = false) => (await send(data, { address, isTcp })).length;
  const [whole, inPrivate, inPublic] = [9_645, 8_189, 1_229];

  for (let sent = 0; sent < 100; sent++)
    assert.deepEqual(
      [await bytesFor(`10.0.0.${sent}`), await bytesFor(`198.51.100.${sent}`)],
      [inPrivate, inPublic],
    );

  assert.equal(await bytesFor("fe80::1%eth0"), 1_229);
  assert.ok((await bytesFor("198.51.100.1")) <= 3 * data.length);
  assert.equal(decode(await send(data, { address: "198.51.100.1", isTcp: false })).flag_tc, true);
  assert.equal(await bytesFor("198.51.100.1", true), whole);
  for (const trusted of ["127.0.0.2", "::1", "::ffff:203.0.113.7", "2001:db8::1"])
    assert.equal(await bytesFor(trusted), whole);
  await clock.advance(1_000);
  assert.equal(await bytesFor("198.51.100.1"), inPublic);
});

test("the response for an oversized cluster holds a subset of its nodes and omits the backup nodes", async () => {
  const many = Array.from({ length: 5_000 }, (_, at) => ({
    addr: `10.0.${at >> 8}.${at % 256}:80`,
    isBackup: at % 2 === 0,
  }));
  const { send } = agentWith(servicesOfCluster("web", [...many, { addr: "[fd00::1]:80" }]));
  const queryWithin = async (type: RecordType, bytesMax: number) =>
    decode(await send(query(WEB, type), { isTcp: bytesMax > 512 }));

  const { flag_tc: isTruncated, answers = [] } = await queryWithin("SRV", 65_535);

  assert.equal(isTruncated, false);
  assert.ok(answers.length > 900 && answers.every((each) => dataOf(each).startsWith("0 ")));
  assert.equal((await queryWithin("A", 512)).flag_tc, true);
  assert.deepEqual((await queryWithin("AAAA", 512)).answers?.map(dataOf), ["fd00::1"]);
});

test("bad EDNS, other opcodes and other classes get the errors that the RFCs name", async () => {
  const { send } = agentWith(clusterOfSize("web", 1));
  const outcome = async (data: Buffer) => {
    const response = decode(await send(data));
    const opts = (response.additionals ?? []).flatMap((each) =>
      each.type === "OPT" ? [each.extendedRcode] : [],
    );
    return [rcodeOf(response), response.flag_aa, response.answers?.length, opts];
  };
  const inClass = (of: "CH" | "ANY") => encode({ questions: [{ name: WEB, type: "A", class: of }] });
  const update = encode({
    flags: 5 << 11,
    questions: [{ name: "duck", type: "SOA" }],
    additionals: [edns(512)],
  });
  const withOpt = query(WEB, "A", edns(512));
  const namedOpt = Buffer.concat([withOpt.subarray(0, -11), Buffer.from("\x01a"), withOpt.subarray(-11)]);

  // BADVERS is 16: 0 in the header, and 1 in the OPT record.
  assert.deepEqual(await outcome(query(WEB, "A", edns(512, { ednsVersion: 1 }))), ["NOERROR", false, 0, [1]]);
  assert.deepEqual(await outcome(query(WEB, "A", edns(512), edns(512))), ["FORMERR", false, 0, [0]]);
  assert.deepEqual(await outcome(namedOpt), ["FORMERR", false, 0, [0]]);
  assert.deepEqual(await outcome(query(WEB).subarray(0, 20)), ["FORMERR", false, 0, []]);
  assert.deepEqual(await outcome(update), ["NOTIMP", false, 0, [0]]);
  assert.deepEqual(await outcome(query("duck", "AXFR")), ["REFUSED", false, 0, []]);
  assert.deepEqual(await outcome(inClass("CH")), ["REFUSED", false, 0, []]);
  assert.deepEqual(await outcome(inClass("ANY")), ["NOERROR", true, 1, []]);
});

test("the DO and CD bits are copied, and unknown EDNS flags and options are not", async () => {
  const opt = edns(512, { flags: DNSSEC_OK | 1, options: [{ code: 12, length: 8 }] });
  const data = encode({
    flags: CHECKING_DISABLED,
    questions: [{ name: WEB, type: "A" }],
    additionals: [opt],
  });

  const { flag_cd, additionals = [] } = decode(await agentWith(clusterOfSize("web", 1)).send(data));

  assert.ok(flag_cd && additionals[0]?.type === "OPT");
  assert.deepEqual([additionals[0].flags, additionals[0].options], [DNSSEC_OK, []]);
});

longTest("each node comes first in proportion to its weight", async () => {
  const { send } = agentWith(
    servicesOfCluster("web", [
      { addr: "10.0.0.1:80", weight: 3 },
      { addr: "10.0.0.2:80", weight: 1 },
    ]),
  );
  let first = 0;

  for (let count = 0; count < 1_000; count++)
    if (dataOf(decode(await send(query(WEB))).answers?.[0]) === "10.0.0.1") first++;

  assert.ok(first > 700 && first < 800, String(first));
});

function agentWith(services: Services | null, dnsTrustedClients: readonly string[] = []) {
  const ipsOf = async (name: string) => (name === "unseen.example.org" ? ["10.0.0.7"] : []);
  const zone = { services: knownServices(services), ownIps: ["127.0.0.1"], ipsOf, random: seededRandom(1) };
  const clock = new VirtualClock();
  const responder = new DnsResponder({
    zone,
    config: { recursors: [], dnsTrustedClients, datacenter: "dc1", dnsConsulDomain: false },
    clock,
    logger: silentLogger,
  });
  const send = async (data: Buffer, client: Partial<DnsClient> = {}): Promise<Buffer> =>
    (await responder.respond(data, { address: "127.0.0.1", isTcp: true, ...client })) ??
    assert.fail("no response");
  return { send, clock };
}

async function responseTo(
  services: Services | null,
  name: string,
  type?: RecordType | "ANY",
): Promise<DecodedPacket> {
  return decode(await agentWith(services).send(query(name, type)));
}

async function lookUp(services: Services | null, name: string, type?: RecordType | "ANY") {
  const response = await responseTo(services, name, type);
  return { rcode: rcodeOf(response), found: (response.answers ?? []).map(dataOf).sort() };
}

function dataOf(record: Answer | undefined): string {
  if (record?.type === "A" || record?.type === "AAAA" || record?.type === "NS") return record.data;
  if (record?.type !== "SRV") return record?.type ?? "nothing";
  const { priority = 0, weight = 0, port, target } = record.data;
  return `${priority} ${weight} ${port} ${target}`;
}
