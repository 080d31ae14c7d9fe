import assert from "node:assert/strict";
import { PassThrough, addAbortSignal } from "node:stream";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { VirtualClock } from "../test/support/virtual-clock.js";
import { ConnectResponseSchema } from "../proto/gen/clusterduck/v1/agent_pb.js";
import { startAgent } from "../test/support/fleet-harness.js";
import { until } from "../test/support/until.js";
import { StateStore } from "./state-store.js";
import type { StoredServices } from "./state-store.js";

test("a stopping agent waits until a slow disk has saved the latest services", async (t) => {
  const clock = new VirtualClock();
  const written: string[] = [];
  t.mock.method(StateStore.prototype, "saveServices", async ({ services }: StoredServices) => {
    await clock.sleep(10_000);
    written.push(...services.keys());
  });
  const responses = new PassThrough({ objectMode: true });
  const sendServices = (cluster: string): unknown =>
    responses.write(
      create(ConnectResponseSchema, {
        message: { case: "services", value: { isFull: true, changed: [{ cluster }] } },
      }),
    );
  const agent = await startAgent(t, {
    clock,
    config: { http: { host: "127.0.0.1", port: 0 } },
    coordinators: ["127.0.0.1:7400"],
    connect: (_address, _requests, signal) => addAbortSignal(signal, responses),
  });
  sendServices("first");
  await clock.advance(3_000);
  sendServices("second");
  await clock.advance(1);

  let writtenAtStop: readonly string[] | null = null;
  void agent.stop().then(() => (writtenAtStop = [...written]));
  await until(() => clock.advance(1_000).then(() => writtenAtStop), "it has ended");

  assert.deepEqual(writtenAtStop, ["first", "second"]);
});
