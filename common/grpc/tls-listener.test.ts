import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { Readable } from "node:stream";
import { test } from "node:test";
import { connect as connectTls } from "node:tls";
import { RaftService } from "../../proto/gen/clusterduck/v1/raft_pb.js";
import { atEnd } from "../../test/support/at-end.js";
import { createTlsTier } from "../../test/support/tls.js";
import { silentLogger as logger } from "../logging/logger.js";
import { tlsContextOptions } from "../tls/material.js";
import { createGrpcClient } from "./client.js";
import type { GrpcClientOptions } from "./client.js";
import { createGrpcServer } from "./server.js";
import { bindService } from "./service.js";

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
