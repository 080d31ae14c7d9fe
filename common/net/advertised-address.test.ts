import assert from "node:assert/strict";
import { test } from "node:test";
import { advertisedAddress, sameHostAddress, webUiAddress } from "./advertised-address.js";

const HOST = ["10.0.0.1", "2001:db8::1"];
const advertised = (host: string, advertise: string | null = null, hostAddresses: readonly string[] = HOST) =>
  advertisedAddress({ listen: { host, port: 0 }, port: 7400, advertise, hostAddresses });

test("the advertised address is the configured one, else the listen address, else an address of the host", () => {
  assert.equal(advertised("0.0.0.0", "c1.example:1"), "c1.example:1");
  assert.equal(advertised("10.0.0.9"), "10.0.0.9:7400");
  assert.equal(advertised("::1"), "[::1]:7400");
  assert.equal(advertised("0.0.0.0"), "10.0.0.1:7400");
  assert.equal(advertised("::"), "10.0.0.1:7400");
  assert.equal(advertised("::", null, ["2001:db8::1"]), "[2001:db8::1]:7400");
});

test("a host without a suitable address advertises loopback", () => {
  assert.equal(advertised("0.0.0.0", null, []), "127.0.0.1:7400");
  assert.equal(advertised("0.0.0.0", null, ["2001:db8::1"]), "127.0.0.1:7400");
  assert.equal(advertised("::", null, []), "127.0.0.1:7400");
});

test("the web UI's address is its certificate's name, else the address at which others reach the host", () => {
  const page = (host: string, publicName: string | null, agentAddress = "10.0.0.1:7400") =>
    webUiAddress({ listen: { host, port: 0 }, port: 8484, publicName, agentAddress });

  assert.equal(page("0.0.0.0", null), "10.0.0.1:8484");
  assert.equal(page("::", null, "[2001:db8::1]:7400"), "[2001:db8::1]:8484");
  assert.equal(page("127.0.0.1", null), "127.0.0.1:8484");
  assert.equal(page("0.0.0.0", "duck.example.org"), "duck.example.org:8484");
});

test("a program on the same host uses loopback for a wildcard listener", () => {
  assert.equal(sameHostAddress({ host: "0.0.0.0", port: 0 }, 1), "127.0.0.1:1");
  assert.equal(sameHostAddress({ host: "::", port: 0 }, 1), "127.0.0.1:1");
  assert.equal(sameHostAddress({ host: "c1", port: 0 }, 1), "c1:1");
});
