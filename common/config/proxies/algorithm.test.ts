import assert from "node:assert/strict";
import { test } from "node:test";

import { parseAlgorithm } from "./algorithm.js";

test("parseAlgorithm() parses the HAProxy algorithms that other proxies also support", () => {
  assert.deepEqual(parseAlgorithm("leastconn"), { kind: "leastconn" });
  assert.deepEqual(parseAlgorithm("random(2)"), { kind: "random" });
  assert.deepEqual(parseAlgorithm("source"), { kind: "hash", key: { kind: "source" } });
  assert.deepEqual(parseAlgorithm("uri"), { kind: "hash", key: { kind: "path" } });
  assert.deepEqual(parseAlgorithm("hdr(X-User)"), { kind: "hash", key: { kind: "header", name: "X-User" } });
  for (const text of ["url_param user", "url_param(user)"])
    assert.deepEqual(parseAlgorithm(text), { kind: "hash", key: { kind: "parameter", name: "user" } });
});

test("parseAlgorithm() returns null for invalid and HAProxy-only algorithms", () => {
  for (const text of ["first", "hdr", "hdr(a;b)", "uri depth 2", "url_param id check_post", "", "random x"])
    assert.equal(parseAlgorithm(text), null, text);
});
