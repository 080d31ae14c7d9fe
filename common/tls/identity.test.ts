import assert from "node:assert/strict";
import { test } from "node:test";
import { TLS_ROLES, holdersOf, identityUri, isTlsName, isTierName, parseIdentityUri } from "./identity.js";
import { fc } from "../../test/support/properties.js";

test("an identity survives a round trip through its URI", () => {
  const cluster = fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/);
  const name = fc.stringMatching(/^[A-Za-z0-9_][A-Za-z0-9_.:@-]{0,127}$/);
  fc.assert(
    fc.property(fc.constantFrom(...TLS_ROLES), name, cluster, (role, name, cluster) => {
      assert.deepEqual(parseIdentityUri(identityUri({ role, name, cluster })), { role, name, cluster });
    }),
  );
});

test("only the canonical URI form is accepted", () => {
  for (const uri of [
    "clusterduck://prod/member",
    "clusterduck://prod/member/",
    "clusterduck://prod/member/c1/x",
    "clusterduck://prod/boss/c1",
    "clusterduck:///member/c1",
    "clusterduck://prod/member/c%31",
    "clusterduck://prod/member/%",
    "clusterduck://prod/member/c 1",
    "CLUSTERDUCK://prod/member/c1",
    "spiffe://prod/member/c1",
  ]) {
    assert.equal(parseIdentityUri(uri), null, uri);
  }
});

test("a certificate with two roles has no identity", () => {
  const [one, two] = ["clusterduck://prod/member/c1", "clusterduck://prod/agent/c1"];

  assert.deepEqual(holdersOf(["https://example.org", one]).identity, {
    role: "member",
    name: "c1",
    cluster: "prod",
  });
  assert.equal(holdersOf([one, two]).identity, null);
  assert.equal(holdersOf([]).identity, null);
});

test("certificate names follow the rules for coordinator and agent ids", () => {
  assert.ok(isTlsName("host-1.example.org") && isTlsName("a@b:1"));
  assert.ok(!isTlsName("") && !isTlsName("a/b") && !isTlsName("-a") && !isTlsName("a".repeat(129)));
  assert.ok(isTierName("prod") && !isTierName("a b") && !isTierName("a:1"));
});

test("an agent's certificate can restrict its clusters, but cannot grant a role", () => {
  const agent = { role: "agent", name: "a1", cluster: "prod" } as const;
  const limited = { ...agent, grant: { role: "viewer", clusters: ["web"] } } as const;

  assert.deepEqual(parseIdentityUri(identityUri(limited)), limited);
  for (const grant of [
    { role: "admin", clusters: ["web"] } as const,
    { role: "viewer", clusters: null } as const,
  ])
    assert.equal(parseIdentityUri(identityUri({ ...agent, grant })), null);
});
