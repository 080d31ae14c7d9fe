import assert from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { atEnd, temporaryFolder } from "../../../test/support/at-end.js";
import { ClusterduckError } from "../../../common/errors.js";
import { createGrpcServer } from "../../../common/grpc/server.js";
import { bindService } from "../../../common/grpc/service.js";
import type { ServiceHandlers } from "../../../common/grpc/service.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { TierService } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import { joinDurably } from "./join-tier.js";
import { newTierFile } from "../tier-file.js";
import type { TierPassphrase } from "../credentials/tier-passphrase.js";

const listen = { host: "127.0.0.1", port: 0 };
const CLOSED_PORT = "127.0.0.1:1";

test("the error of a member without a leader is passed on with its hint", async (t) => {
  const refusal = new ClusterduckError("UNREACHABLE", "No leader in term 3: c2 has not answered", {
    hint: "Start those that are missing",
  });
  const address = await startMember(t, async () => {
    throw refusal;
  });

  await assert.rejects(join(t, [CLOSED_PORT, address]), (thrown: ClusterduckError) => {
    const { code, message, hint } = thrown;
    assert.equal(code, "UNREACHABLE");
    assert.match(
      message,
      /Cannot reach 127\.0\.0\.1:1: .*; 127\.0\.0\.1:\d+ responded: No leader in term 3: c2 has/,
    );
    assert.equal(hint, "Start those that are missing");
    return true;
  });
});

test("a member that waits for an election is skipped, and the hint names the Raft address if none responds", async (t) => {
  const waiting = await startMember(t, async () => {
    throw new ClusterduckError("NOT_LEADER", "No leader in term 3: an election is in progress");
  });
  const good = await startMember(t, async () => ({ clusterId: "k1", incarnation: "", members: [] }));

  assert.equal((await join(t, [waiting, good])).joined.clusterId, "k1");
  await assert.rejects(join(t, [CLOSED_PORT]), { hint: /^Use the Raft address of a running coordinator/ });
});

test("joining at a coordinator's gRPC or HTTP port fails with a hint to use the Raft port", async (t) => {
  const hint = /^Use a coordinator's Raft address, usually port 9910/;
  const service = bindService(RaftService, {} as ServiceHandlers<typeof RaftService>);
  const grpc = await createGrpcServer({ listen, logger: silentLogger, services: [service], tls: null });
  atEnd(t, () => grpc.close(0));
  const http = createServer((_request, response) => response.end("ok")).listen(0, "127.0.0.1");
  atEnd(t, () => http.close());
  await new Promise((resolve) => http.once("listening", resolve));

  await assert.rejects(join(t, [grpc.address]), {
    message:
      /does not support this request.*\. This is not a coordinator's Raft port, or the coordinator runs a different version$/,
    hint,
  });
  await assert.rejects(join(t, [`127.0.0.1:${(http.address() as AddressInfo).port}`]), {
    message: /the server does not speak gRPC; this may be a coordinator's HTTP port/,
    hint,
  });
});

type Join = ServiceHandlers<typeof TierService>["join"];

async function startMember(t: TestContext, handler: Join): Promise<string> {
  const handlers = { join: handler } as ServiceHandlers<typeof TierService>;
  const services = [bindService(TierService, handlers)];
  const server = await createGrpcServer({ listen, logger: silentLogger, services, tls: null });
  atEnd(t, () => server.close(0));
  return server.address;
}

async function join(t: TestContext, addresses: readonly string[]) {
  return joinDurably({
    directory: await temporaryFolder(t, "duck-join-"),
    file: newTierFile("c9"),
    address: "127.0.0.1:9919",
    version: "1.0.0",
    addresses,
    token: null,
    tls: null,
    passphrase: {
      prove: async () => ({ assertConfirmed: () => undefined }),
    } as unknown as TierPassphrase,
    signal: new AbortController().signal,
  });
}
