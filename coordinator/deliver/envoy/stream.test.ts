import assert from "node:assert/strict";
import { test } from "node:test";

import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { toXdsSnapshot } from "./snapshot.js";
import { EnvoyStream } from "./stream.js";

const RESOURCES = JSON.stringify({
  clusters: [{ name: "web" }],
  endpoints: [],
  listeners: [],
  routes: [],
  secrets: [],
});

test("an Envoy is pending without lag while nothing is rendered, and lags only from the first snapshot", async () => {
  const { clock, stream } = setUp();
  const progress = () => [stream.status().state, stream.status().lagMs];

  await clock.advance(60_000);
  assert.deepEqual(progress(), ["pending", 0]);

  stream.setSnapshot(toXdsSnapshot("g1", RESOURCES, null));
  await clock.advance(1_000);
  assert.deepEqual(progress(), ["pending", 1_000]);
});

test("a rejected resource is resent every 30 s until Envoy accepts it", async () => {
  const { clock, stream } = setUp();
  const request = {
    kind: "clusters",
    nonce: "",
    error: null,
    names: [],
    unsubscribed: [],
    initialVersions: {},
  } as const;
  stream.setSnapshot(toXdsSnapshot("g1", RESOURCES, null));
  stream.handleRequest(request);
  let sent = 0;
  const responding = (async () => {
    for await (const { nonce } of stream.responses())
      stream.handleRequest({ ...request, nonce, error: ++sent < 3 ? "not now" : null });
  })();
  await clock.advance(1_000);

  for (const expected of [1, 2, 3, 3]) {
    assert.equal(sent, expected);
    await clock.advance(30_000);
  }

  stream.end(null);
  await responding;
  assert.equal(clock.pendingTimers, 0);
});

function setUp() {
  const clock = new VirtualClock();
  const stream = new EnvoyStream({
    balancer: "edge",
    proxy: "e1",
    isClient: false,
    variant: "delta",
    clock,
    onSettled: () => undefined,
  });
  return { clock, stream };
}
