import assert from "node:assert/strict";
import { test } from "node:test";
import { TLS_ROLES } from "../tls/identity.js";
import type { TlsIdentity, TlsRole } from "../tls/identity.js";
import { authorise } from "./authorise.js";

const identityOf = (role: TlsRole, cluster = "prod"): TlsIdentity => ({ role, name: "x1", cluster });
const check = (allowedRoles: readonly TlsRole[] | null, caller: TlsIdentity | null, isSelfCallable = false) =>
  authorise({
    isSelfCallable,
    service: "clusterduck.v1.AgentService",
    allowedRoles,
    caller,
    own: { role: "member", name: "c1", cluster: "prod" },
  });

test("a service accepts only its listed roles, and the error names the required role", () => {
  for (const role of TLS_ROLES) {
    for (const needed of TLS_ROLES) {
      const refusal = check([needed], identityOf(role));

      if (role === needed) assert.equal(refusal, null);
      else {
        assert.equal(refusal?.code, "PERMISSION_DENIED");
        const article = needed === "agent" ? "an agent" : `a ${needed}`;
        assert.equal(
          refusal.message,
          `it is for ${role} "x1", but AgentService requires a certificate for ${article}`,
        );
        assert.match(refusal.hint ?? "", new RegExp(`duckctl tls issue ${needed} NAME`));
      }
    }
  }
});

test("an empty list of roles accepts no caller, and null accepts every role", () => {
  for (const role of TLS_ROLES) {
    assert.match(check([], identityOf(role))?.message ?? "", /accepts no callers/);
    assert.equal(check(null, identityOf(role)), null);
  }
});

test("a coordinator's certificate may query its own status, but not call other methods or other coordinators", () => {
  const itself = { role: "member", name: "c1", cluster: "prod" } as const;

  assert.equal(check(["client"], itself, true), null);
  assert.match(
    check(["client"], itself)?.message ?? "",
    /is for member "c1", but AgentService requires a certificate for a client/,
  );
  assert.notEqual(check(["client"], { ...itself, name: "c2" }, true), null);
  assert.notEqual(check(["client"], { ...itself, role: "agent" }, true), null);
});

test("every service refuses a certificate of another installation or without an identity", () => {
  for (const callers of [null, ["client"]] as const) {
    assert.match(
      check(callers, identityOf("client", "test"))?.message ?? "",
      /client "x1" of installation "test", but this is "prod"/,
    );
    assert.match(
      check(callers, null)?.message ?? "",
      /no clusterduck identity, such as clusterduck:\/\/prod\/client\/NAME/,
    );
  }
});
