import assert from "node:assert/strict";
import { test } from "node:test";
import { GUEST_GRANT } from "../../common/auth/roles.js";
import { verifyLocation } from "./agent-location.js";

const COORDINATOR = { host: "c1", addresses: ["10.0.0.1", "172.17.0.1"], networkIdentity: "net-c1" };
const HELLO = { host: "web-1", addresses: ["10.0.0.7", "172.17.0.1"], networkIdentity: "net-web-1" };

function callFrom(address: string, name = "web-1", certifiedHosts: readonly string[] = []) {
  const identity = { role: "agent", name, cluster: "prod" } as const;
  return {
    identity,
    certifiedHosts: [name, ...certifiedHosts],
    who: { ...GUEST_GRANT, name, from: `${address}:41234` },
  };
}

test("an agent's location is verified by its source address and the name in its certificate", () => {
  assert.deepEqual(verifyLocation(HELLO, callFrom("::ffff:10.0.0.7"), COORDINATOR), {
    host: "web-1",
    addresses: ["10.0.0.7"],
    networkIdentity: "net-web-1",
    // Every Docker host has this address.
    unverified: ["172.17.0.1"],
    isCertified: true,
  });
});

test("an agent cannot claim another host's address or name, or the coordinator's network identity", () => {
  const claims = { host: "web-1", addresses: ["10.0.0.7"], networkIdentity: "net-c1" };

  const location = verifyLocation(claims, callFrom("10.0.0.66", "mallory"), COORDINATOR);

  assert.deepEqual(location, {
    host: "",
    addresses: [],
    networkIdentity: "",
    unverified: ["web-1", "10.0.0.7"],
    isCertified: true,
  });
});

test("a certificate verifies addresses and names other than the source address", () => {
  const { addresses, host } = verifyLocation(
    HELLO,
    callFrom("2001:db8::7", "a1", ["10.0.0.7", "WEB-1"]),
    COORDINATOR,
  );

  assert.deepEqual([addresses, host], [["10.0.0.7"], "web-1"]);
});

test("an agent that connects from the coordinator's host may claim that host's name and addresses", () => {
  const here = { host: "c1", addresses: ["10.0.0.1", "172.17.0.1", "10.0.0.7"], networkIdentity: "net-c1" };

  for (const address of ["127.0.0.1", "::1", "10.0.0.1"]) {
    const location = verifyLocation(here, callFrom(address, "a1"), COORDINATOR);

    assert.deepEqual(location, {
      ...here,
      addresses: ["10.0.0.1", "172.17.0.1"],
      unverified: ["10.0.0.7"],
      isCertified: true,
    });
  }
});

test("the claims of an agent without TLS are trusted, because it uses the coordinator's local socket", () => {
  const guest = { ...callFrom("127.0.0.1"), identity: null };

  assert.deepEqual(verifyLocation(HELLO, guest, COORDINATOR), {
    ...HELLO,
    unverified: [],
    isCertified: false,
  });
});
