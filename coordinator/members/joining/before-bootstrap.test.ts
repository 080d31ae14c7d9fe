import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { after, before, test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import { createGrpcClient } from "../../../common/grpc/client.js";
import type { GrpcClient } from "../../../common/grpc/client.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { isUnsent } from "../../../common/grpc/transport-error.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { TierService } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import { freePort } from "../../../test/support/free-port.js";
import { createTlsTier } from "../../../test/support/tls.js";
import type { TestTlsTier } from "../../../test/support/tls.js";
import { until } from "../../../test/support/until.js";
import { assertNotFormerMember } from "./before-bootstrap.js";

type Envelope = { readonly clusterId: string; readonly from: string; readonly to: string };

let tier: TestTlsTier;
before(async () => {
  tier = await createTlsTier();
});
after(() => tier.remove());

test("a coordinator does not create a new tier if a member of an existing one contacts it by its ID", async (t) => {
  const { beginning: check, callAs } = await listenAs(t, "c1");

  const refused = assert.rejects(check, {
    code: "CONFLICT",
    message: /"c1" was a member of coordinator tier T \(according to "c2"\)/,
  });
  await callAs({ certificate: "c2", from: "c2" });

  await refused;
});

test("a caller whose ID does not match its certificate is ignored", async (t) => {
  const { beginning: check, callAs, clock } = await listenAs(t, "c1");

  const answer = await callAs({ certificate: "c3", from: "c2" });
  await clock.advance(10_000);

  assert.match(answer, /The certificate was issued to member "c3", but the coordinator's ID is "c2"/);
  await check;
});

test("before bootstrap, snapshots and reports are refused with a retryable error", async (t) => {
  const { port, tls } = await listenAs(t, "c1");
  const raft = createGrpcClient(RaftService, `127.0.0.1:${port}`, { tls });
  const members = createGrpcClient(TierService, `127.0.0.1:${port}`, { tls });
  t.after(() => {
    raft.close();
    members.close();
  });

  for (const call of [raft.call.installSnapshot, members.call.report]) {
    const refusal = await until(
      () =>
        Readable.from(call(Readable.from([{}])))
          .toArray()
          .catch((thrown: unknown) => (isUnsent(thrown) ? null : thrown)),
      "a response",
    );
    assert.ok(refusal instanceof ClusterduckError);
    assert.equal(refusal.code, "UNREACHABLE");
    assert.match(refusal.message, /"c1" has not finished bootstrapping/);
  }
});

async function listenAs(t: TestContext, id: string) {
  const tls = await tier.open(await tier.issue("member", id), "member");
  const clock = new VirtualClock();
  const port = await freePort();
  const stop = new AbortController();
  const check = assertNotFormerMember({
    id,
    listen: { host: "127.0.0.1", port },
    tls,
    clock,
    logger: silentLogger,
    signal: stop.signal,
  });
  t.after(async () => {
    stop.abort();
    await check.catch(() => undefined);
    tls.close();
  });
  /** Resolves with the error that the caller receives. */
  const callAs = async ({ certificate, from }: { readonly certificate: string; readonly from: string }) => {
    const own = await tier.open(await tier.issue("member", certificate), "member");
    const client = createGrpcClient(RaftService, `127.0.0.1:${port}`, { tls: own });
    try {
      for (;;) {
        const problem = await errorOf(client, { clusterId: "T", from, to: id });
        // Retry until the server listens.
        if (!isUnsent(problem)) return String(problem);
        await systemClock.sleep(10);
      }
    } finally {
      client.close();
      own.close();
    }
  };
  return { beginning: check, callAs, clock, port, tls };
}

async function errorOf(client: GrpcClient<typeof RaftService>, envelope: Envelope): Promise<unknown> {
  try {
    for await (const _answer of client.call.exchange(frames(envelope))) break;
    return null;
  } catch (thrown) {
    return thrown;
  }
}

async function* frames(envelope: Envelope) {
  yield { envelope: { ...envelope, messages: [] } };
}
