import assert from "node:assert/strict";
import { test } from "node:test";

import { loginsIn } from "./logins.js";

test("passwords are read from sentinel.conf, quoted or not", () => {
  const text = `port 26379
requirepass "of \\"sentinel\\""
# sentinel auth-pass cache old
sentinel monitor cache 10.0.0.1 6379 2
SENTINEL auth-user cache duck
sentinel auth-pass cache 'a b'
`;

  assert.deepEqual(loginsIn(text), {
    sentinel: { password: 'of "sentinel"' },
    redis: { cache: { "auth-user": "duck", "auth-pass": "a b" } },
  });
});
