import assert from "node:assert/strict";
import { connect } from "node:net";
import { test } from "node:test";
import { ClusterduckError } from "../../common/errors.js";
import { freePort } from "../../test/support/free-port.js";
import { observationOfError, reasonOfError } from "./socket-errors.js";

function errorWithCode(code: string, message = code): Error {
  return Object.assign(new Error(message), { code });
}

test("a real refused connection has the reason refused and the address in its detail", async () => {
  const port = await freePort();
  const error = await new Promise<Error>((resolve) => connect(port, "127.0.0.1").once("error", resolve));

  const actual = reasonOfError(error);

  assert.equal(actual.reason, "refused");
  assert.equal(actual.isObserverFault, false);
  assert.match(actual.detail, new RegExp(`127\\.0\\.0\\.1:${port}`));
});

test("socket, TLS, HTTP parser and undici error codes map to their reasons", () => {
  const expected = {
    EHOSTUNREACH: "unreachable",
    ETIMEDOUT: "timedOut",
    ECONNRESET: "reset",
    ENOTFOUND: "dns",
    CERT_HAS_EXPIRED: "certificateExpiry",
    ERR_TLS_CERT_ALTNAME_INVALID: "tls",
    UNABLE_TO_VERIFY_LEAF_SIGNATURE: "tls",
    HPE_INVALID_CONSTANT: "protocol",
    UND_ERR_SOCKET: "closed",
    UND_ERR_HEADERS_OVERFLOW: "tooLarge",
  };

  const actual = Object.fromEntries(
    Object.keys(expected).map((code) => [code, reasonOfError(errorWithCode(code)).reason]),
  );

  assert.deepEqual(actual, expected);
});

test("the code of an error's cause decides the reason, and its message stays in the detail", () => {
  const error = new Error("fetch failed", { cause: errorWithCode("ECONNRESET", "read ECONNRESET") });

  assert.deepEqual(reasonOfError(error), {
    reason: "reset",
    detail: "fetch failed: read ECONNRESET",
    isObserverFault: false,
  });
});

test("with several addresses, the reason is refused only if all of them refused", () => {
  const mixed = new AggregateError([errorWithCode("ECONNREFUSED"), errorWithCode("ETIMEDOUT")]);
  const all = new AggregateError([errorWithCode("ECONNREFUSED"), errorWithCode("ECONNREFUSED")]);

  assert.equal(reasonOfError(mixed).reason, "timedOut");
  assert.equal(reasonOfError(all).reason, "refused");
});

test("a fault of the observer is inconclusive, whatever caused it", () => {
  const unreadable = new ClusterduckError("CONFIG_UNREADABLE", 'Cannot read password_file "/x"', {
    cause: errorWithCode("ENOENT"),
  });

  for (const error of [
    unreadable,
    errorWithCode("EMFILE"),
    errorWithCode("EAI_AGAIN"),
    new TypeError("a bug"),
  ]) {
    assert.equal(observationOfError(error, 1).outcome, "inconclusive", String(error));
  }
  assert.equal(observationOfError(errorWithCode("ECONNREFUSED"), 1).outcome, "failed");
});

test("an aborted wait is a timeout", () => {
  assert.equal(reasonOfError(AbortSignal.abort().reason).reason, "timedOut");
  assert.equal(reasonOfError(new DOMException("too slow", "TimeoutError")).reason, "timedOut");
});
