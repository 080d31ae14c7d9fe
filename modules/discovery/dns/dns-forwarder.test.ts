import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { TRUNCATED_RESPONSE, decode } from "dns-packet";
import type { DecodedPacket, Packet } from "dns-packet";
import type { ListenConfig } from "../../../common/config/schema/values.js";
import { forwardingLogger } from "../../../common/logging/logger.js";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { atEnd } from "../../../test/support/at-end.js";
import {
  clusterOfSize,
  edns,
  knownServices,
  query,
  rcodeOf,
  startRecursor,
} from "../../../test/support/dns.js";
import { freeDnsPort } from "../../../test/support/free-port.js";
import { until } from "../../../test/support/until.js";
import { DnsResponder } from "./dns-responder.js";
import type { DnsClient } from "./dns-responder.js";

test("other names go to the recursor over the client's transport, and names in the zone never do", async (t) => {
  const recursor = await startRecursor(t);
  const { ask } = agentWith(t, [recursor]);

  for (const isTcp of [false, true]) {
    const response = await ask(query("Other.Test", "A", edns(4_096)), { isTcp });
    assert.deepEqual(
      [response.id, response.questions?.[0]?.name, addressOf(response)],
      [5, "Other.Test", "192.0.2.9"],
    );
  }
  const own = await ask(query("nope.duck"));

  assert.deepEqual([rcodeOf(own), own.flag_ra], ["NXDOMAIN", true]);
  assert.deepEqual(
    recursor.received.map(({ isTcp }) => isTcp),
    [false, true],
  );
  assert.deepEqual(recursor.received[0]?.data.subarray(2), query("other.test", "A", edns(4_096)).subarray(2));
});

test("only loopback and trusted networks may use the recursors", async (t) => {
  const recursor = await startRecursor(t);
  const { ask, events } = agentWith(t, [recursor], ["172.17.0.0/16"]);

  for (const address of ["10.0.0.5", "198.51.100.1"])
    for (const isTcp of [false, true]) {
      const response = await ask(query("other.test"), { address, isTcp });
      assert.deepEqual([rcodeOf(response), response.flag_ra], ["REFUSED", false]);
    }

  assert.deepEqual([recursor.received, events], [[], ["dns.query_refused"]]);
  assert.equal(addressOf(await ask(query("other.test"), { address: "172.17.0.2" })), "192.0.2.9");
});

test("a closed port or a refusal falls through to the next recursor; NXDOMAIN and truncation reach the client", async (t) => {
  const closed = { host: "127.0.0.1", port: await freeDnsPort() };
  const refusing = await startRecursor(t, ({ id }) => [{ type: "response", id, flags: 5 }]);
  const last = await startRecursor(t, (response) => [
    { ...response, answers: [], flags: 3 | TRUNCATED_RESPONSE },
  ]);

  for (const isTcp of [false, true]) {
    const response = await agentWith(t, [closed, refusing, last]).ask(query("other.test"), { isTcp });
    assert.deepEqual([rcodeOf(response), response.flag_tc], ["NXDOMAIN", true]);
    assert.equal(rcodeOf(await agentWith(t, [closed]).ask(query("other.test"), { isTcp })), "SERVFAIL");
  }
});

test("a recursor that stays silent delays one query, and is tried last afterwards", async (t) => {
  const [silent, working] = [await startRecursor(t, () => []), await startRecursor(t)];
  const { ask, clock, events } = agentWith(t, [silent, working]);

  const first = ask(query("one.test"));
  await until(() => silent.received.length === 1, "the first recursor is asked");
  await clock.advance(2_000);

  assert.equal(addressOf(await first), "192.0.2.9");
  assert.equal(addressOf(await ask(query("two.test"))), "192.0.2.9");
  assert.deepEqual([silent.received.length, events], [1, ["dns.recursor_failed"]]);
});

test("a response with another ID or question is ignored", async (t) => {
  const recursor = await startRecursor(t, (response) => [
    { ...response, id: (response.id ?? 0) ^ 1, answers: [] },
    { ...response, questions: [{ name: "wrong.test", type: "A" }], answers: [] },
    { ...response, questions: [], answers: [] },
    response,
  ]);

  assert.equal(addressOf(await agentWith(t, [recursor]).ask(query("other.test"))), "192.0.2.9");
});

test("a query that a recursor sends back to the agent is not forwarded again", async (t) => {
  const recursor = await startRecursor(t, () => []);
  const { ask, clock } = agentWith(t, [recursor]);

  const first = ask(query("Other.test"));
  const { data } = await until(() => recursor.received[0] ?? null, "the recursor is asked");
  const looped = ask(data);
  await clock.advance(2_000);

  assert.deepEqual([rcodeOf(await first), rcodeOf(await looped)], ["SERVFAIL", "SERVFAIL"]);
  assert.equal(recursor.received.length, 1);
});

test("beyond 256 pending queries the agent returns SERVFAIL, and still answers for its zone", async (t) => {
  const { ask, responder } = agentWith(t, [await startRecursor(t, () => [])]);

  const pending = Array.from({ length: 256 }, (_, at) => ask(query(`name${at}.test`)));

  assert.equal(rcodeOf(await ask(query("more.test"))), "SERVFAIL");
  assert.equal(addressOf(await ask(query("web.service.duck"))), "127.0.1.1");
  responder.close();
  assert.deepEqual(new Set((await Promise.all(pending)).map(rcodeOf)), new Set(["SERVFAIL"]));
});

function agentWith(
  t: TestContext,
  recursors: readonly ListenConfig[],
  dnsTrustedClients: readonly string[] = [],
) {
  const zone = {
    services: knownServices(clusterOfSize("web", 1)),
    ownIps: [],
    ipsOf: async () => [],
    random: seededRandom(1),
  };
  const clock = new VirtualClock();
  const events: string[] = [];
  const logger = forwardingLogger((_, event) => void events.push(event));
  const responder = new DnsResponder({
    zone,
    config: { recursors, dnsTrustedClients, datacenter: "dc1", dnsConsulDomain: false },
    clock,
    logger,
  });
  atEnd(t, () => responder.close());
  const ask = async (data: Buffer, client: Partial<DnsClient> = {}): Promise<DecodedPacket> =>
    decode(
      (await responder.respond(data, { address: "127.0.0.1", isTcp: false, ...client })) ??
        assert.fail("no response"),
    );
  return { ask, responder, clock, events };
}

function addressOf({ answers = [] }: Packet): string | undefined {
  return answers[0]?.type === "A" ? answers[0].data : undefined;
}
