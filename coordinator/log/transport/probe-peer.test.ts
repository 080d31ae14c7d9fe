import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import { systemRandom } from "../../../common/async/random.js";
import { createGrpcServer } from "../../../common/grpc/server.js";
import { silentLogger as logger } from "../../../common/logging/logger.js";
import { atEnd } from "../../../test/support/at-end.js";
import { createGrpcTransport } from "./grpc-transport.js";
import { ANY_PEER, probePeer } from "./probe-peer.js";

test("a peer that has rejoined is reachable for a coordinator that knows only its former Raft ID", async (t) => {
  const environment = { tls: null, electionMs: 1_000, clock: systemClock, random: systemRandom, logger };
  const transport = createGrpcTransport({ ...environment, memberId: "c2~40", clusterId: "k1" });
  const ignore = (): void => undefined;
  transport.start({
    onMessages: ignore,
    onUnreachable: ignore,
    onDisconnected: ignore,
    onSnapshot: async () => undefined,
  });
  const listen = { host: "127.0.0.1", port: 0 };
  const server = await createGrpcServer({ listen, logger, services: [transport.service], hasSocket: true });
  atEnd(t, () => Promise.all([transport.close(), server.close(0)]));
  const probe = (id: string, clusterId = "k1") =>
    probePeer(
      { id, address: server.address },
      { own: { memberId: "c1", clusterId }, tls: null, connectMs: 60_000 },
      t.signal,
    );

  for (const id of ["c2~40", "c2", "c2~9"]) assert.equal(await probe(id), "reachable", id);
  for (const id of ["c2~41", "c3", ANY_PEER]) assert.equal(await probe(id), "unreachable", id);
  assert.equal(await probe("c2", "k2"), "unreachable");
});
