import assert from "node:assert/strict";
import { PassThrough, addAbortSignal } from "node:stream";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { VirtualClock } from "../test/support/virtual-clock.js";
import { ConnectResponseSchema } from "../proto/gen/clusterduck/v1/agent_pb.js";
import { startAgent } from "../test/support/fleet-harness.js";
import { until } from "../test/support/until.js";
import type { KeptServices } from "./discovery/known-services.js";
import { StateStore } from "./state-store.js";

test("an agent ends only when a slow disk has taken the last that it knew of services", async (t) => {
  const clock = new VirtualClock();
  const written: string[] = [];
  t.mock.method(StateStore.prototype, "saveServices", async ({ services }: KeptServices) => {
    await clock.sleep(10_000);
    written.push(...services.keys());
  });
  const told = new PassThrough({ objectMode: true });
  const tell = (cluster: string): unknown =>
    told.write(
      create(ConnectResponseSchema, {
        message: { case: "services", value: { isFull: true, changed: [{ cluster }] } },
      }),
    );
  const agent = await startAgent(t, {
    clock,
    coordinators: ["127.0.0.1:7400"],
    connect: (_address, _requests, signal) => addAbortSignal(signal, told),
  });
  tell("first");
  await clock.advance(3_000);
  tell("second");
  await clock.advance(1);

  let atTheEnd: readonly string[] | null = null;
  void agent.stop().then(() => (atTheEnd = [...written]));
  await until(() => clock.advance(1_000).then(() => atTheEnd), "it has ended");

  assert.deepEqual(atTheEnd, ["first", "second"]);
});
