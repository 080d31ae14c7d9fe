import assert from "node:assert/strict";
import { test } from "node:test";
import { GUEST_GRANT } from "../../common/auth/roles.js";
import { shownPlace } from "./agent-place.js";

const OWN = { host: "c1", addresses: ["10.0.0.1", "172.17.0.1"], networkIdentity: "net-c1" };
const HELLO = { host: "web-1", addresses: ["10.0.0.7", "172.17.0.1"], networkIdentity: "net-web-1" };

function from(address: string, name = "web-1", certifiedHosts: readonly string[] = []) {
  const identity = { role: "agent", name, cluster: "prod" } as const;
  return {
    identity,
    certifiedHosts: [name, ...certifiedHosts],
    who: { ...GUEST_GRANT, name, from: `${address}:41234` },
  };
}

test("an agent is where its connection comes from, and has the name in its certificate", () => {
  assert.deepEqual(shownPlace(HELLO, from("::ffff:10.0.0.7"), OWN), {
    host: "web-1",
    addresses: ["10.0.0.7"],
    networkIdentity: "net-web-1",
    // Every host with Docker has this one.
    unshown: ["172.17.0.1"],
    isCertified: true,
  });
});

test("others' addresses, names and the coordinator's own network are nobody's for the asking", () => {
  const claims = { host: "web-1", addresses: ["10.0.0.7"], networkIdentity: "net-c1" };

  const place = shownPlace(claims, from("10.0.0.66", "mallory"), OWN);

  assert.deepEqual(place, {
    host: "",
    addresses: [],
    networkIdentity: "",
    unshown: ["web-1", "10.0.0.7"],
    isCertified: true,
  });
});

test("an operator shows an address with the certificate, where the connection comes from another one", () => {
  const { addresses, host } = shownPlace(HELLO, from("2001:db8::7", "a1", ["10.0.0.7", "WEB-1"]), OWN);

  assert.deepEqual([addresses, host], [["10.0.0.7"], "web-1"]);
});

test("who comes over loopback is on this host, with all that is its own", () => {
  const here = { host: "c1", addresses: ["10.0.0.1", "172.17.0.1", "10.0.0.7"], networkIdentity: "net-c1" };

  for (const address of ["127.0.0.1", "::1", "10.0.0.1"]) {
    const place = shownPlace(here, from(address, "a1"), OWN);

    assert.deepEqual(place, {
      ...here,
      addresses: ["10.0.0.1", "172.17.0.1"],
      unshown: ["10.0.0.7"],
      isCertified: true,
    });
  }
});

test("without TLS an agent came over the coordinator's own socket, and is believed", () => {
  const guest = { ...from("127.0.0.1"), identity: null };

  assert.deepEqual(shownPlace(HELLO, guest, OWN), { ...HELLO, unshown: [], isCertified: false });
});
