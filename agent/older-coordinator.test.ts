/** Coordinators older than 1.0.0-alpha.18 send services, but no catalog. */
import assert from "node:assert/strict";
import { PassThrough, addAbortSignal } from "node:stream";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { parseConfigText } from "../common/config/load.js";
import { ConnectResponseSchema } from "../proto/gen/clusterduck/v1/agent_pb.js";
import { temporaryFolder } from "../test/support/at-end.js";
import { startAgent } from "../test/support/fleet-harness.js";
import { freePort } from "../test/support/free-port.js";
import { until } from "../test/support/until.js";

test("an agent discards its catalog when nodes change while only older coordinators are connected", async (t) => {
  const port = await freePort();
  const { consulApi } = parseConfigText(`agent: {consul_api: ${port}}`, "a.yaml", {}).agent;
  const streams = {
    "new:1": new PassThrough({ objectMode: true }),
    "old:1": new PassThrough({ objectMode: true }),
  };
  const send = (
    from: keyof typeof streams,
    message: NonNullable<MessageInitShape<typeof ConnectResponseSchema>["message"]>,
  ) => streams[from].write(create(ConnectResponseSchema, { message }));
  const agent = await startAgent(t, {
    coordinators: Object.keys(streams),
    config: { consulApi, stateDir: await temporaryFolder(t) },
    connect: (address, _requests, signal) => addAbortSignal(signal, streams[address as keyof typeof streams]),
  });
  const status = async () => (await fetch(`http://127.0.0.1:${port}/v1/catalog/services`)).status;
  const welcome = { clusterId: "tier", heartbeatIntervalMs: 1_000 };
  let index = 1n;
  const changeServices = () =>
    send("old:1", {
      case: "services",
      value: { index: ++index, isFull: true, changed: [{ cluster: `c${index}` }] },
    });
  send("old:1", { case: "welcome", value: { ...welcome, coordinatorId: "old" } });
  changeServices();
  assert.equal(await status(), 503);

  send("new:1", { case: "welcome", value: { ...welcome, coordinatorId: "new", offersCatalog: true } });
  send("new:1", { case: "catalog", value: { index, isFull: true } });
  await until(async () => (await status()) === 200, "the catalog is served");
  changeServices();
  assert.equal(await status(), 200);

  streams["new:1"].end();
  await until(async () => {
    changeServices();
    return (await status()) === 503;
  }, "the catalog is discarded");
  const stopped = agent.stop();
  streams["old:1"].end();
  await stopped;
});
