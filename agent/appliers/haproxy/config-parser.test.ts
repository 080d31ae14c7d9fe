import assert from "node:assert/strict";
import { test } from "node:test";

import { bindEndpointsOf } from "./config-parser.js";

test("bind endpoints are recognized in every address notation", () => {
  const text = "bind ::1:1,[::1]:2,:::3,localhost:4,:5\nbind /run/a.sock,quic4@:6,${HOST}:7";

  assert.deepEqual(
    bindEndpointsOf(text).map(({ host, port }) => `${host} ${port}`),
    ["::1 1", "::1 2", ":: 3", "localhost 4", "0.0.0.0 5"],
  );
});
