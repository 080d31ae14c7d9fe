import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { forwardingLogger } from "../../../common/logging/logger.js";
import { readTlsMaterial } from "../../../common/tls/material.js";
import { atEnd } from "../../../test/support/at-end.js";
import { createTlsTier } from "../../../test/support/tls.js";
import { until } from "../../../test/support/until.js";
import { StreamWorker } from "./stream-worker.js";

test("a client that disconnects while queued for a busy worker does not block the worker's IPC channel", async (t) => {
  const tier = await createTlsTier();
  atEnd(t, () => tier.remove());
  const files = await tier.issue("member", "c1");
  let pid: number | null = null;
  let isLost = false;
  let fillPipe = (): void => undefined;
  const material = await readTlsMaterial(files, {});
  const worker = new StreamWorker({
    serve: async function* () {},
    vouchFor: () => false,
    messageBytesMax: 1_024,
    tls: {
      material,
      wallMs: Date.now,
      config: { ...files, key: "x".repeat(4_000_000) },
      onChange: (listener) => {
        fillPipe = () => listener(material);
        return () => undefined;
      },
    },
    logger: forwardingLogger((_level, event, fields) => {
      if (event === "worker.started") pid = Number(fields["pid"]);
      if (event === "worker.lost") isLost = true;
    }),
  });
  atEnd(t, () => worker.stop());
  const server = createServer().listen(0, "127.0.0.1");
  atEnd(t, () => void server.close());
  await once(server, "listening");
  const caller = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [socket] = (await once(server, "connection")) as [Socket];
  const workerPid = await until<number | null>(() => pid, "the worker has started");
  process.kill(workerPid, "SIGSTOP");
  fillPipe();
  await sleep(100);

  worker.take(socket.on("error", () => undefined).pause(), Buffer.from("hello"));
  caller.resetAndDestroy();
  await sleep(100);
  process.kill(workerPid, "SIGCONT");

  await until(() => isLost || worker.connections === 0, "the worker has had the connection");
  assert.equal(isLost, false);
});
