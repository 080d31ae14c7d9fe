import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { CallContext, ServiceClient } from "../../../common/grpc/service.js";
import { nextTurn } from "../../../common/async/next-turn.js";
import { longTest } from "../../../test/support/effort.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import {
  InstallSnapshotRequestSchema,
  InstallSnapshotResponseSchema,
} from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import type { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { contentOf, concatPieces } from "../../../test/support/snapshots.js";
import type { MessageOf } from "../raft/message.js";
import { sendSnapshotOnce, SNAPSHOT_CHUNK_BYTES, SnapshotReceiver } from "./snapshot-transfer.js";
import type { OutgoingSnapshot } from "./snapshot-transfer.js";

type Call = Pick<ServiceClient<typeof RaftService>, "installSnapshot">;
type Request = MessageInitShape<typeof InstallSnapshotRequestSchema>;

const CONTEXT = { signal: new AbortController().signal, caller: "c1", identity: null } as CallContext;
const DATA = randomBytes(5.5 * SNAPSHOT_CHUNK_BYTES);

test("an interrupted transfer resumes where it stopped", async () => {
  const { receiver, installed } = receiverOf("c2");
  const first = connect(receiver, { breaksAfterChunks: 2 });
  const second = connect(receiver, {});

  await assert.rejects(sendSnapshotOnce(first.call, snapshotOf(3), {}), /the cable/);
  const data = [DATA.subarray(0, 1_000), DATA.subarray(1_000)];
  const isInstalled = await sendSnapshotOnce(second.call, { ...snapshotOf(3), data }, {});

  assert.equal(isInstalled, true);
  assert.deepEqual(
    second.offsets,
    [2, 3, 4, 5].map((at) => at * SNAPSHOT_CHUNK_BYTES),
  );
  assert.ok(installed.length === 1 && installed[0]?.equals(DATA));
});

test("a transfer of a different snapshot starts at offset 0", async () => {
  const { receiver, installed } = receiverOf("c2");
  const first = connect(receiver, { breaksAfterChunks: 2 });
  const second = connect(receiver, {});

  await assert.rejects(sendSnapshotOnce(first.call, snapshotOf(3), {}), /the cable/);
  await sendSnapshotOnce(second.call, snapshotOf(4, Buffer.from("newer")), {});

  assert.deepEqual(second.offsets, [0]);
  assert.deepEqual(installed.map(String), ["newer"]);
});

test("a corrupted chunk is rejected, and nothing is installed", async () => {
  const { receiver, installed } = receiverOf("c2");
  const damaging = connect(receiver, {
    change: (request) => {
      if (request.message?.case !== "chunk") return request;
      const data = Buffer.from(request.message.value.data ?? []);
      data[7] = (data[7] ?? 0) ^ 1;
      return { message: { case: "chunk", value: { ...request.message.value, data } } };
    },
  });

  await assert.rejects(sendSnapshotOnce(damaging.call, snapshotOf(3), {}), {
    code: "INVALID_ARGUMENT",
    message: /the chunk at byte 0 has a wrong checksum/,
  });
  assert.deepEqual(installed, []);
});

test("a partial snapshot is discarded after 60 seconds, and not earlier", async () => {
  const { receiver, clock } = receiverOf("c2");
  const begin = async (): Promise<readonly number[]> => {
    const { call, offsets } = connect(receiver, { breaksAfterChunks: 2 });
    await assert.rejects(sendSnapshotOnce(call, snapshotOf(3), {}), /the cable/);
    return offsets.map((offset) => offset / SNAPSHOT_CHUNK_BYTES);
  };

  const first = await begin();
  await clock.advance(30_000);
  const second = await begin();
  await clock.advance(59_000);
  await clock.advance(2_000);
  const third = await begin();

  assert.deepEqual(
    [first, second, third],
    [
      [0, 1],
      [2, 3],
      [0, 1],
    ],
  );
});

test("an oversized snapshot is rejected before any chunk is sent", async () => {
  const { receiver } = receiverOf("c2");
  const { call, offsets } = connect(receiver, {
    change: (request) =>
      request.message?.case === "opening"
        ? { message: { case: "opening", value: { ...request.message.value, bytes: 2n ** 40n } } }
        : request,
  });

  await assert.rejects(sendSnapshotOnce(call, snapshotOf(3), {}), {
    code: "INVALID_ARGUMENT",
    message: /the snapshot has 1099511627776 bytes, the limit is 1073741824/,
  });
  assert.deepEqual(offsets, []);
});

test("a snapshot with valid chunks but a wrong overall checksum is not installed", async () => {
  const { receiver, installed } = receiverOf("c2");

  await assert.rejects(
    sendSnapshotOnce(connect(receiver, {}).call, { ...snapshotOf(3), checksum: 7 }, {}),
    /the snapshot has a wrong checksum/,
  );
  assert.deepEqual(installed, []);
});

longTest("the receiver applies back pressure, and its disk error reaches the sender", async () => {
  const { receiver } = receiverOf("c2", async (data) => {
    await (data as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]().next();
    await nextTurn();
    throw new Error("no space is left");
  });
  const { call, offsets } = connect(receiver, {});

  await assert.rejects(sendSnapshotOnce(call, snapshotOf(3), {}), /no space is left/);
  assert.ok(offsets.length <= 3, `${offsets.length} chunks were sent`);
});

test("a stalled transfer is refused after a newer one has replaced it", async () => {
  const { receiver, installed } = receiverOf("c2");
  const [older, newer] = [Buffer.from("older"), Buffer.from("newer")];
  const stalled: Call = {
    installSnapshot: async function* (requests) {
      for await (const response of connect(receiver, {}).call.installSnapshot(requests)) {
        await sendSnapshotOnce(connect(receiver, {}).call, snapshotOf(4, newer), {});
        yield response;
      }
    },
  };

  await assert.rejects(sendSnapshotOnce(stalled, snapshotOf(3, older), {}), {
    code: "CONFLICT",
    message: /a newer transfer has replaced it/,
  });

  assert.deepEqual(installed, [newer]);
});

function receiverOf(memberId: string, take = concatPieces) {
  const clock = new VirtualClock();
  const installed: Buffer[] = [];
  const receiver = new SnapshotReceiver({
    own: { memberId, clusterId: "t" },
    roster: () => ({ isMember: () => true, isRemoved: () => false, proofFor: () => new Uint8Array() }),
    clock,
    onSnapshot: async (_message, data) => void installed.push(Buffer.from(await take(data))),
  });
  return { receiver, installed, clock };
}

/** A fake connection to the receiver that can break or modify requests. */
function connect(
  receiver: SnapshotReceiver,
  { breaksAfterChunks = Infinity, change = (request: Request) => request },
) {
  const offsets: number[] = [];
  async function* carried(requests: AsyncIterable<Request>) {
    for await (const request of requests) {
      if (request.message?.case === "chunk") {
        if (offsets.length === breaksAfterChunks) throw new Error("the cable was pulled");
        offsets.push(Number(request.message.value.offset));
      }
      yield create(InstallSnapshotRequestSchema, change(request));
    }
  }
  const call: Call = {
    installSnapshot: async function* (requests) {
      for await (const answer of receiver.receive(carried(requests), CONTEXT))
        yield create(InstallSnapshotResponseSchema, answer);
    },
  };
  return { call, offsets };
}

function snapshotOf(index: number, data: Uint8Array = DATA): OutgoingSnapshot {
  const membership = [{ id: "c1", role: "voter", address: "" }] as const;
  const message: MessageOf<"installSnapshot"> = {
    from: "c1",
    to: "c2",
    term: 3,
    kind: "installSnapshot",
    last: { index, term: 2 },
    membership,
  };
  return { clusterId: "t", message, ...contentOf(data) };
}
