/** Any process on the host can reach the discovery ports, so they must tolerate bad input. */
import assert from "node:assert/strict";
import { Socket as DatagramSocket, createSocket } from "node:dgram";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { decode, encode, streamEncode } from "dns-packet";
import type { Packet } from "dns-packet";
import { systemClock } from "../../../common/async/clock.js";
import type { Clock } from "../../../common/async/clock.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { atEnd } from "../../../test/support/at-end.js";
import { longTest } from "../../../test/support/effort.js";
import { freeDnsPort, freePort } from "../../../test/support/free-port.js";
import { until } from "../../../test/support/until.js";
import { KnownServices } from "./known-services.js";
import { serveDiscovery } from "./serve.js";

const HOST = "127.0.0.1";
const WEB = "web.service.duck";

test("an address with a zone ID is NXDOMAIN, and a record that cannot be encoded is SERVFAIL", async (t) => {
  const { ask } = await serve(t, 2 ** 20);

  assert.equal(rcodeOf(await ask(queryFor("fe80--1%a-b.addr.duck"))), 3);
  assert.equal(rcodeOf(await ask(queryFor(WEB))), 2);
});

test("a datagram with several questions gets FORMERR, and the questions are not echoed", async (t) => {
  const { ask } = await serve(t);

  const answer = await ask(queryFor(WEB, WEB, WEB));

  assert.deepEqual([rcodeOf(answer), answer.questions], [1, []]);
});

test("a datagram from port 0 is ignored", async (t) => {
  const bind = t.mock.method(DatagramSocket.prototype, "bind");
  const { ask } = await serve(t);

  // Emitted directly, because only a raw socket can send from port 0.
  const listener = bind.mock.calls.at(-1)?.this as DatagramSocket;
  assert.ok(listener.emit("message", encode(queryFor(WEB)), { address: HOST, port: 0 }));

  assert.equal(rcodeOf(await ask(queryFor(WEB))), 0);
});

longTest("a thousand queries on one connection do not block the event loop", async (t) => {
  const { dns, services } = await serve(t);
  const answered = t.mock.method(services, "nodesOf").mock;
  const socket = connect(dns, HOST).on("error", () => undefined);
  atEnd(t, () => socket.destroy());

  socket.write(Buffer.concat(Array.from({ length: 1_000 }, () => streamEncode(queryFor(WEB)))));
  await once(socket, "data");

  assert.ok(answered.callCount() < 500, `${answered.callCount()} in one turn`);
  await until(() => answered.callCount() === 1_000, "all answers");
});

test("a client that pipelines too many blocking queries is disconnected, and its timers are cancelled", async (t) => {
  const { http, waits } = await serve(t);
  const socket = connect(http, HOST).on("error", () => undefined);
  atEnd(t, () => socket.destroy());

  socket.resume().write("GET /v1/clusters/web/nodes?index=1 HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(100));

  await until(() => socket.destroyed && waits.size === 0, "the end of connection and waits");
});

test("HTTP lists nodes by address, whichever entered rotation first", async (t) => {
  const { http, services } = await serve(t);
  const [known] = services.nodesOf("web", null);
  const nodes = ["10.0.0.2:80", "10.0.0.1:80"].map((addr) => [addr, { ...known, addr }]);
  services.update({ position: { term: 1, index: 2 }, services: new Map([["web", new Map(nodes)]]) });

  const listed = await (await fetch(`http://${HOST}:${http}/v1/clusters/web/nodes`)).json();

  assert.deepEqual(
    listed.map(({ addr }) => addr),
    ["10.0.0.1:80", "10.0.0.2:80"],
  );
});

async function serve(t: TestContext, weight = 1) {
  const [dns, http] = [await freeDnsPort(), await freePort()];
  const roles = { isActive: true, isBackup: false, isPrimary: false, isReplica: false };
  const node = { addr: "10.0.0.1:80", ip: "", networkIdentity: "", weight, ...roles };
  const services = new KnownServices("", null);
  services.update({
    position: { term: 1, index: 1 },
    services: new Map([["web", new Map([[node.addr, node]])]]),
  });
  const waits = new Set<() => void>();
  const clock: Clock = {
    ...systemClock,
    after: (_, end) => {
      waits.add(end);
      return () => void waits.delete(end);
    },
  };
  const config = {
    dns: { host: HOST, port: dns },
    http: { host: HOST, port: http },
    recursors: [],
    dnsTrustedClients: [],
    datacenter: "dc1",
    dnsConsulDomain: false,
  };
  const served = await serveDiscovery({
    config,
    services,
    clock,
    random: seededRandom(1),
    logger: silentLogger,
  });
  const client = createSocket("udp4");
  atEnd(t, () => Promise.all([...served, client].map(async (each) => each.close())));
  const ask = async (query: Packet): Promise<Packet> => {
    client.send(encode(query), dns, HOST);
    const [answer] = (await once(client, "message")) as [Buffer];
    return decode(answer);
  };
  return { dns, http, services, waits, ask };
}

function queryFor(...names: readonly string[]): Packet {
  return { type: "query", id: 1, questions: names.map((name) => ({ name, type: "SRV" })) };
}

function rcodeOf({ flags = 0 }: Packet): number {
  return flags & 0xf;
}
