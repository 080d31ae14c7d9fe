import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, Server } from "node:net";
import { Readable } from "node:stream";
import { test } from "node:test";
import { connect as connectTls } from "node:tls";
import { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { atEnd } from "../../../test/support/at-end.js";
import { recordingLogger } from "../../../test/support/recording-logger.js";
import { createTlsTier } from "../../../test/support/tls.js";
import { until } from "../../../test/support/until.js";
import { silentLogger as logger } from "../../logging/logger.js";
import { tlsContextOptions } from "../../tls/material.js";
import { createGrpcClient } from "../client.js";
import type { GrpcClientOptions } from "../client.js";
import { createGrpcServer } from "../server.js";
import { bindService } from "../service.js";

test("a connection that finishes its handshake after the server has closed is dropped", async (t) => {
  const tier = await createTlsTier();
  atEnd(t, tier.remove);
  const tls = await tier.open(await tier.issue("member", "c1"), "member");
  atEnd(t, () => tls.close());
  const respond = async function* () {
    yield {};
  };
  const services = [bindService(RaftService, { exchange: respond, installSnapshot: respond }, ["member"])];
  const server = await createGrpcServer({ listen: { host: "127.0.0.1", port: 0 }, logger, tls, services });
  atEnd(t, () => server.close(0));
  const exchange = async (options: GrpcClientOptions): Promise<void> => {
    const client = createGrpcClient(RaftService, server.address, { ...options, connectMs: 60_000 });
    atEnd(t, () => client.close());
    await Readable.from(client.call.exchange(Readable.from([{}]), { timeoutMs: 30_000 })).toArray();
  };
  const socket = connect(server.port, "127.0.0.1");
  await once(socket, "connect");
  // Connections are accepted in order, so this proves that the server has accepted the first one.
  await exchange({ tls });

  await server.close(0);

  const open = () =>
    connectTls({ socket, ...tlsContextOptions(tls.material), ALPNProtocols: ["h2"], host: "127.0.0.1" });
  await assert.rejects(exchange({ open }), { code: "UNREACHABLE" });
});

test("an error while examining a client's certificate closes that connection, and is logged", async (t) => {
  const [tier, other] = [await createTlsTier(), await createTlsTier("other")];
  atEnd(t, tier.remove);
  atEnd(t, other.remove);
  const tls = await tier.open(await tier.issue("member", "c1"), "member");
  atEnd(t, () => tls.close());
  const log = recordingLogger();
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger: log.logger,
    tls,
    services: [],
    vouchFor: () => assert.fail("no state"),
  });
  atEnd(t, () => server.close(0));
  const { cert, key } = await other.issue("member", "c2");

  const socket = connectTls({
    ...tlsContextOptions(tls.material),
    cert: readFileSync(cert),
    key: readFileSync(key),
    host: "127.0.0.1",
    port: server.port,
    ALPNProtocols: ["h2"],
  });
  socket.on("error", () => undefined).resume();

  await until(() => socket.destroyed, "the connection is closed");
  assert.equal(log.linesOf("tls.refused")[0]?.["reason"], "no state");
});

test("a connection over the limit is logged with a hint", async (t) => {
  const tier = await createTlsTier();
  atEnd(t, tier.remove);
  const tls = await tier.open(await tier.issue("member", "c1"), "member");
  atEnd(t, () => tls.close());
  const log = recordingLogger();
  const listen = t.mock.method(Server.prototype, "listen");
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger: log.logger,
    tls,
    services: [],
  });
  atEnd(t, () => server.close(0));
  // The real limit is a share of the open file limit.
  for (const call of listen.mock.calls) (call.this as Server).maxConnections = 1;

  for (let count = 0; count < 2; count++) {
    const socket = connect(server.port, "127.0.0.1").on("error", () => undefined);
    atEnd(t, () => socket.destroy());
  }

  const line = await until(() => log.linesOf("grpc.connection_refused")[0] ?? null, "the warning");
  assert.equal(line["port"], server.port);
  assert.match(String(line["hint"]), /LimitNOFILE/);
});
