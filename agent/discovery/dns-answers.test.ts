import assert from "node:assert/strict";
import { test } from "node:test";
import { TRUNCATED_RESPONSE, decode, encode } from "dns-packet";
import type { Answer, Packet, RecordType } from "dns-packet";
import type { ServiceNode, Services } from "../../common/model/services.js";
import { seededRandom } from "../../common/random.js";
import { answerTo, bytesFor, encodeWithin } from "./dns-answers.js";
import { KnownServices } from "./known-services.js";

const HERE = "this host";

test("a cluster's name leads to its nodes in rotation, and to those in reserve when there are no others", async () => {
  const web = cluster("web", [
    { addr: "10.0.0.1:80" },
    { addr: "[fd00::1]:80" },
    { addr: "10.0.0.2:80", isBackup: true },
    { addr: "10.0.0.3:80", isActive: false },
    { addr: "unix:/run/web.sock" },
  ]);
  const reserve = cluster("reserve", [{ addr: "10.0.0.2:80", isBackup: true }]);
  const services = new Map([...web, ...reserve]);

  assert.deepEqual(await ask(services, "web.service.duck"), { rcode: "NOERROR", found: ["10.0.0.1"] });
  assert.deepEqual((await ask(services, "WEB.Service.duck", "AAAA")).found, ["fd00::1"]);
  assert.deepEqual((await ask(services, "web.service.duck", "ANY" as RecordType)).found, [
    "10.0.0.1",
    "fd00::1",
  ]);
  assert.deepEqual((await ask(services, "reserve.service.duck")).found, ["10.0.0.2"]);
});

test("SRV records say port, weight and who is in reserve, by names that lead to the addresses", async () => {
  const services = cluster("web", [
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
    assert.deepEqual((await ask(services, name, "SRV")).found, found);
  const { additionals = [] } = await answer(services, "web.service.duck", "SRV");
  assert.deepEqual(additionals.map(dataOf).sort(), ["10.0.0.1", "10.9.9.9", "fd00::1"]);
  assert.deepEqual((await ask(services, "10-0-0-1.addr.duck")).found, ["10.0.0.1"]);
  assert.deepEqual((await ask(services, "fd00-0-0-0-0-0-0-1.addr.duck", "AAAA")).found, ["fd00::1"]);
});

test("a role's name leads to the nodes that have it, and reads go to the primary when there is nobody else", async () => {
  const primary = { addr: "10.0.0.1:6379", isPrimary: true, isReplica: true };
  const replica = { addr: "10.0.0.2:6379", isActive: false, isReplica: true };
  const services = new Map([...cluster("cache", [primary, replica]), ...cluster("alone", [primary])]);

  assert.deepEqual((await ask(services, "cache.service.duck")).found, ["10.0.0.1"]);
  assert.deepEqual((await ask(services, "primary.cache.service.duck")).found, ["10.0.0.1"]);
  assert.deepEqual((await ask(services, "replica.cache.service.duck")).found, ["10.0.0.2"]);
  assert.deepEqual((await ask(services, "replica.alone.service.duck")).found, ["10.0.0.1"]);
});

test("what is not there is told from what has no such record, and neither is remembered", async () => {
  const services = new Map([...cluster("web", [{ addr: "10.0.0.1:80" }]), ...cluster("shop.front", [])]);
  const rcode = async (name: string, type?: RecordType) => (await ask(services, name, type)).rcode;

  for (const name of ["nope.service.duck", "nope.duck", "x.addr.duck", "a.web.service.duck"])
    assert.equal(await rcode(name), "NXDOMAIN", name);
  for (const name of ["duck", "service.duck", "front.service.duck", "shop.front.service.duck"])
    assert.equal(await rcode(name), "NOERROR", name);
  assert.equal(await rcode("web.service.duck", "AAAA"), "NOERROR");
  assert.equal(await rcode("example.org"), "REFUSED");
  assert.equal(await rcode("duck.example.org"), "REFUSED");
  assert.equal((await ask(null, "web.service.duck")).rcode, "SERVFAIL", "nobody has told anything yet");
  const { authorities = [] } = await answer(services, "web.service.duck", "AAAA");
  const [authority] = authorities;
  assert.ok(authority?.type === "SOA" && authority.data.minimum === 0 && authority.ttl === 0);
});

test("an address that means another host is not told, and names are looked up where nobody knows better", async () => {
  const services = cluster("web", [
    { addr: "127.0.0.1:80", networkIdentity: "another host" },
    { addr: "127.0.0.2:80", networkIdentity: HERE },
    { addr: "seen.example.org:80", ip: "10.0.0.1" },
    { addr: "unseen.example.org:80" },
  ]);

  const { found } = await ask(services, "web.service.duck");

  assert.deepEqual(found, ["10.0.0.1", "10.0.0.7", "127.0.0.2"]);
});

test("what does not fit is cut off and says so, with what advice there is left out first", async () => {
  const nodes = Array.from({ length: 200 }, (_, at) => ({ addr: `10.0.1.${at}:80` }));
  const services = cluster("web", nodes);
  const addresses = await answer(services, "web.service.duck");
  const records = await answer(cluster("web", nodes.slice(0, 8)), "web.service.duck", "SRV");

  const [cut, whole, bare] = [
    decode(encodeWithin(addresses, 512)),
    decode(encodeWithin(addresses, 65_535)),
    decode(encodeWithin(records, 512)),
  ];

  assert.deepEqual([cut.flag_tc, whole.flag_tc, bare.flag_tc], [true, false, false]);
  assert.deepEqual([whole.answers?.length, bare.answers?.length, bare.additionals?.length], [200, 8, 0]);
  assert.ok((cut.answers?.length ?? 0) >= 10, "some programs make do with a part");
  assert.ok(encodeWithin(addresses, 512).length <= 512);
  assert.equal((addresses.flags ?? 0) & TRUNCATED_RESPONSE, 0);
});

test("of a cluster that fits into no answer there is a part, without those in reserve", async () => {
  const many = Array.from({ length: 5_000 }, (_, at) => ({
    addr: `10.0.${at >> 8}.${at % 256}:80`,
    isBackup: at % 2 === 0,
  }));
  const options = around(known(cluster("web", [...many, { addr: "[fd00::1]:80" }])));
  const askWithin = async (type: RecordType, bytesMax: number) => {
    const query = decode(encode({ type: "query", questions: [{ name: "web.service.duck", type }] }));
    const response = await answerTo(query, options, bytesMax);
    assert.ok((response.answers?.length ?? 0) < bytesMax / 16, "what cannot be sent is not made");
    return decode(encodeWithin(response, bytesMax));
  };

  const { flag_tc: isCut, answers = [] } = await askWithin("SRV", 65_535);

  assert.equal(isCut, false);
  assert.ok(answers.length > 900 && answers.every((each) => dataOf(each).startsWith("0 ")));
  assert.equal((await askWithin("A", 512)).flag_tc, true);
  assert.deepEqual((await askWithin("AAAA", 512)).answers?.map(dataOf), ["fd00::1"]);
});

test("EDNS says how much may come, and an unknown version of it is refused as such", async () => {
  const query = (udpPayloadSize: number, ednsVersion = 0) => {
    const option = {
      type: "OPT",
      name: ".",
      udpPayloadSize,
      ednsVersion,
      extendedRcode: 0,
      flags: 0,
    } as const;
    const questions = [{ name: "web.service.duck", type: "A" } as const];
    return decode(
      encode({ type: "query", questions, additionals: [{ ...option, flag_do: false, options: [] }] }),
    );
  };
  const services = known(cluster("web", [{ addr: "10.0.0.1:80" }]));

  const { answers, additionals = [] } = await answerTo(query(1_232, 1), around(services));

  assert.deepEqual([bytesFor(query(100)), bytesFor(query(900)), bytesFor(query(9_000))], [512, 900, 1_232]);
  assert.ok(additionals[0]?.type === "OPT" && additionals[0].extendedRcode === 1);
  assert.deepEqual(answers, []);
});

test("each node comes first as often as its weight says", async () => {
  const services = known(
    cluster("web", [
      { addr: "10.0.0.1:80", weight: 3 },
      { addr: "10.0.0.2:80", weight: 1 },
    ]),
  );
  const query = decode(encode({ type: "query", questions: [{ name: "web.service.duck", type: "A" }] }));
  const options = around(services);
  let first = 0;

  for (let asked = 0; asked < 1_000; asked++)
    if (dataOf((await answerTo(query, options)).answers?.[0]) === "10.0.0.1") first++;

  assert.ok(first > 700 && first < 800, String(first));
});

type Part = Partial<ServiceNode> & { readonly addr: string };

function cluster(name: string, parts: readonly Part[]): Services {
  const nodes = parts.map((part) => ({
    ...{ ip: "", weight: 1, isBackup: false, isActive: true, isPrimary: false, isReplica: false },
    networkIdentity: "",
    ...part,
  }));
  return new Map([[name, new Map(nodes.map((node) => [node.addr, node]))]]);
}

function known(services: Services | null): KnownServices {
  const kept = services === null ? null : { position: { term: 1, index: 7 }, services, indexes: new Map() };
  return new KnownServices(HERE, kept);
}

function around(services: KnownServices): Parameters<typeof answerTo>[1] {
  const ipsOf = async (name: string) => (name === "unseen.example.org" ? ["10.0.0.7"] : []);
  return { services, ipsOf, random: seededRandom(1) };
}

function answer(services: Services | null, name: string, type: RecordType = "A"): Promise<Packet> {
  const query = decode(encode({ type: "query", id: 5, questions: [{ name, type }] }));
  return answerTo(query, around(known(services)));
}

/** As whoever asks reads it. */
async function ask(services: Services | null, name: string, type?: RecordType) {
  const response = decode(encode(await answer(services, name, type)));
  const { rcode } = response as { readonly rcode?: string };
  return { rcode, found: (response.answers ?? []).map(dataOf).sort() };
}

function dataOf(record: Answer | undefined): string {
  if (record?.type === "A" || record?.type === "AAAA") return record.data;
  if (record?.type !== "SRV") return record?.type ?? "nothing";
  const { priority = 0, weight = 0, port, target } = record.data;
  return `${priority} ${weight} ${port} ${target}`;
}
