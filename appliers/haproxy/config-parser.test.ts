import assert from "node:assert/strict";
import { test } from "node:test";

import { endpointsOf } from "./config-parser.js";

test("a port is HAProxy's own however its address is spelled", () => {
  const text = "bind ::1:1,[::1]:2,:::3,localhost:4,:5\nbind /run/a.sock,quic4@:6,${HOST}:7";

  assert.deepEqual(
    endpointsOf(text).map(({ host, port }) => `${host} ${port}`),
    ["::1 1", "::1 2", ":: 3", "localhost 4", "0.0.0.0 5"],
  );
});
