import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import { createGrpcServer } from "../../../common/grpc/server.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { systemRandom } from "../../../common/async/random.js";
import { longTest } from "../../../test/support/effort.js";
import { contentOf } from "../../../test/support/snapshots.js";
import { createTlsTier } from "../../../test/support/tls.js";
import type { TestTlsTier } from "../../../test/support/tls.js";
import { until } from "../../../test/support/until.js";
import type { RaftMessage, MessageOf } from "../raft/message.js";
import { MAX_FRAME_BYTES } from "./codec.js";
import { createGrpcTransport } from "./grpc-transport.js";

let tier: TestTlsTier;
before(async () => {
  tier = await createTlsTier();
});
after(() => tier.remove());

test("members whose certificates match their IDs can exchange messages", async (t) => {
  const one = await startMember(t, { id: "c1", certificate: "c1" });
  const two = await startMember(t, { id: "c2", certificate: "c2" });

  one.transport.setPeers([{ id: "c2", address: two.address }]);
  one.transport.send([vote("c1", "c2")]);

  await until(() => two.messages.length === 1, "the message is there");
});

test("no messages are exchanged with a server that presents another member's certificate", async (t) => {
  const one = await startMember(t, { id: "c1", certificate: "c1" });
  // c3's certificate is valid for c2's host too, as a multi-host certificate is, but identifies only c3.
  const impostor = await startMember(t, { id: "c2", certificate: "c3" });

  one.transport.setPeers([{ id: "c2", address: impostor.address }]);
  one.transport.send([vote("c1", "c2")]);
  await until(() => one.transport.links()[0]?.problem != null, "it is refused");

  assert.match(
    one.transport.links()[0]?.problem ?? "",
    /its certificate is for member "c3", but coordinator "c2" was expected\. Check that "c2" is the coordinator at that address/,
  );
  assert.deepEqual([one.messages, impostor.messages], [[], []]);
});

longTest("an invalid address makes that peer unreachable without affecting the others", async (t) => {
  const one = await startMember(t, { id: "c1", certificate: "c1" });
  const two = await startMember(t, { id: "c2", certificate: "c2" });

  one.transport.setPeers([
    { id: "c2", address: two.address },
    { id: "c3", address: "no address" },
  ]);
  one.transport.send([vote("c1", "c2")]);
  const isInstalled = await one.transport.sendSnapshot(snapshotTo("c3"), contentOf(new Uint8Array(10)));

  await until(() => two.messages.length === 1, "the other one is heard");
  assert.match(one.transport.links()[1]?.problem ?? "", /Cannot connect to "no address": Invalid address/);
  assert.equal(isInstalled, false);
});

longTest("a snapshot is not sent to a server that presents another member's certificate", async (t) => {
  const one = await startMember(t, { id: "c1", certificate: "c1" });
  const impostor = await startMember(t, { id: "c2", certificate: "c3" });
  one.transport.setPeers([{ id: "c2", address: impostor.address }]);

  const isInstalled = await one.transport.sendSnapshot(snapshotTo("c2"), contentOf(new Uint8Array(10)));

  assert.equal(isInstalled, false);
  assert.deepEqual(impostor.snapshots, []);
});

async function startMember(
  t: TestContext,
  { id, certificate }: { readonly id: string; readonly certificate: string },
) {
  const tls = await tier.open(await tier.issue("member", certificate), "member");
  const transport = createGrpcTransport({
    memberId: id,
    clusterId: "t",
    tls,
    electionMs: 1_000,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
  });
  const messages: RaftMessage[] = [];
  const snapshots: MessageOf<"installSnapshot">[] = [];
  transport.start({
    onMessages: (arrived) => void messages.push(...arrived),
    onUnreachable: () => undefined,
    onDisconnected: () => undefined,
    onSnapshot: async (message) => void snapshots.push(message),
  });
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger: silentLogger,
    services: [transport.service],
    messageBytesMax: MAX_FRAME_BYTES,
    tls,
  });
  t.after(async () => {
    await transport.close();
    await server.close(0);
    tls.close();
  });
  return { transport, address: server.address, messages, snapshots };
}

function snapshotTo(to: string): MessageOf<"installSnapshot"> {
  const membership = [{ id: "c1", role: "voter", address: "" }] as const;
  return { from: "c1", to, term: 3, kind: "installSnapshot", last: { index: 9, term: 2 }, membership };
}

function vote(from: string, to: string): RaftMessage {
  return { from, to, term: 1, kind: "voteReply", isGranted: true };
}
