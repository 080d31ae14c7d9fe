import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterduckError } from "../../common/errors.js";
import { TransportError } from "../../common/grpc/transport-error.js";
import { connectFailure, connectionLoss, serverError } from "../../test/support/call-errors.js";
import { explainUnreachable } from "./explain-unreachable.js";

const START = "start one with `duck-coordinator`, or set its address with --server HOST:PORT or DUCK_SERVER";
const REFUSED = connectFailure("ECONNREFUSED");
const UNKNOWN_HOST = connectFailure("ENOTFOUND");

/** Explains `thrown`, given the latest error from each server. */
function explained(thrown: unknown, failureByServer: Readonly<Record<string, unknown>>) {
  const servers = Object.keys(failureByServer);
  const failures = new Map(Object.entries(failureByServer).filter(([, failure]) => failure !== undefined));
  const error = explainUnreachable(thrown, { servers, failures, timeoutMs: 30_000 });
  assert.ok(error instanceof ClusterduckError);
  const { code, message, hint } = error;
  return { code, message, hint };
}

test("servers that all refuse connections are named together, with the reason once", () => {
  assert.deepEqual(explained(REFUSED, { "a:1": REFUSED, "b:1": REFUSED }), {
    code: "UNREACHABLE",
    message: "Cannot reach a coordinator at a:1, b:1: connection refused",
    hint: START,
  });
});

test("servers that fail differently are listed with their own reasons, and a coordinator's message is quoted in full", () => {
  const other = new ClusterduckError("NOT_LEADER", "nobody leads at the moment");

  const { message } = explained(UNKNOWN_HOST, { "a:1": REFUSED, "b:1": UNKNOWN_HOST, "c:1": other });

  assert.equal(
    message,
    "Cannot reach a coordinator: a:1: connection refused; b:1: unknown host name; c:1: nobody leads at the moment",
  );
});

test("a broken connection names only the affected server", () => {
  const broken = connectionLoss();

  const { message } = explained(broken, { "a:1": REFUSED, "b:1": broken });

  assert.equal(message, "Cannot reach a coordinator at b:1: the server closed the connection");
});

test("an unrecognized failure at an unknown server names all servers and gives no reason", () => {
  const { message, hint } = explained(connectFailure("EODD"), { "a:1": undefined, "b:1": undefined });

  assert.equal(message, "Cannot reach a coordinator at a:1, b:1");
  assert.equal(hint, START);
});

test("a timeout reports its duration and how to extend it", () => {
  const late = new TransportError("TIMED_OUT", "Late", { isSent: true, reason: "silent" });

  assert.deepEqual(explained(late, { "a:1": undefined, "b:1": late }), {
    code: "TIMED_OUT",
    message: "No response from b:1 within 30s",
    hint: "wait longer with --timeout, for example --timeout 30s",
  });
});

test("a Unix socket without access is reported as permission denied, not as unreachable", () => {
  const denied = connectFailure("EACCES");

  assert.deepEqual(explained(denied, { "unix:/run/a.sock": denied }), {
    code: "PERMISSION_DENIED",
    message: "Cannot reach a coordinator at unix:/run/a.sock: permission denied",
    hint: "run duckctl as the coordinator's user (sudo duckctl …), or set its `control_group` to one of your groups",
  });
});

test("an error that a coordinator returned is left as it is, even if it reads like a connection failure", () => {
  const attempts = { servers: ["a:1"], failures: new Map(), timeoutMs: 1_000 };
  const errors = [
    serverError("CONFLICT", "no"),
    serverError("UNREACHABLE", "Cannot reach 10.0.0.9:6379: connect ECONNREFUSED 10.0.0.9:6379"),
    serverError("TIMED_OUT", "No response from 10.0.0.9:6379 in time"),
    new TypeError("x is undefined"),
  ];

  for (const each of errors) assert.equal(explainUnreachable(each, attempts), each);
});

test("a more specific hint is kept", () => {
  const failure = new TransportError("UNREACHABLE", "x", { isSent: false, reason: "notTls", hint: "do y" });

  assert.equal(explained(failure, { "a:1": failure }).hint, "do y");
});

for (const [code, reason] of Object.entries({
  ENOENT: "the socket does not exist",
  EACCES: "permission denied",
  EHOSTUNREACH: "the host does not respond",
  ETIMEDOUT: "the host does not respond",
  ERR_HTTP2_ERROR: "the server does not speak gRPC; this may be a coordinator's HTTP port",
})) {
  test(`${code} is reported as "${reason}"`, () => {
    const { message } = explained(connectFailure(code), { "a:1": undefined });

    assert.equal(message, `Cannot reach a coordinator at a:1: ${reason}`);
  });
}
