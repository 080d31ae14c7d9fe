import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import { createGrpcServer } from "../../../common/grpc/server.js";
import { bindService } from "../../../common/grpc/service.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { systemRandom } from "../../../common/async/random.js";
import { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { longTest } from "../../../test/support/effort.js";
import { encodeEnvelopeBytes } from "../../../test/support/raft/envelope-bytes.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { until } from "../../../test/support/until.js";
import type { RaftMessage } from "../raft/message.js";
import { MAX_ENTRY_BYTES } from "../replicated-log.js";
import { decodeEnvelope, FRAME_BYTES, MAX_FRAME_BYTES } from "./codec.js";
import { createGrpcTransport } from "./grpc-transport.js";
import { SendQueue } from "./send-queue.js";

const MIB = 1024 * 1024;
const REQUEST = { client: "c2", sequence: 1 };
const FROM_TO = { from: "c1", to: "c2", term: 1 } as const;

test("heartbeats and replies overtake entries, and each lane keeps its order", () => {
  const queue = new SendQueue(systemClock);
  const sent = [append(1, MIB), append(2, MIB), reply(1), heartbeat(1), append(3, MIB), reply(2)];

  for (const message of sent) queue.push(message);

  assert.deepEqual(queue.take().map(nameOf), [
    "reply 1",
    "beat 1",
    "reply 2",
    "entry 1",
    "entry 2",
    "entry 3",
  ]);
});

test("a newer heartbeat replaces a queued one", () => {
  const queue = new SendQueue(systemClock);

  queue.push(heartbeat(1));
  queue.push(reply(1));
  queue.push(heartbeat(2));

  assert.deepEqual(queue.take().map(nameOf), ["beat 2", "reply 1"]);
});

test("timeoutNow does not overtake entries", () => {
  const queue = new SendQueue(systemClock);

  queue.push(append(1, MIB));
  queue.push({ ...FROM_TO, kind: "timeoutNow" });

  assert.deepEqual(queue.take().map(nameOf), ["entry 1", "timeoutNow"]);
});

test("the newest commit announcement is sent after a delay that later ones do not extend", async () => {
  const clock = new VirtualClock();
  const queue = new SendQueue(clock);

  queue.push(commitOf(1));
  await clock.advance(1);
  queue.push(commitOf(2));
  assert.deepEqual(queue.take(), []);
  await clock.advance(1);

  assert.deepEqual(queue.take(), [commitOf(2)]);
});

test("an append or a disconnect discards a held commit announcement, and other messages release it", () => {
  const clock = new VirtualClock();
  const queue = new SendQueue(clock);
  const read = { ...FROM_TO, kind: "readIndexReply", request: REQUEST, index: 2 } as const;

  for (const message of [commitOf(1), append(2, 1), commitOf(2), read, commitOf(3)]) queue.push(message);

  assert.deepEqual(queue.take(), [read, append(2, 1), commitOf(2)]);
  queue.clear();
  assert.equal(clock.pendingTimers, 0);
});

test("commits are announced immediately until the peer's forwarded proposal has committed", () => {
  const queue = new SendQueue(new VirtualClock());
  const outcome = { kind: "appended", position: { index: 2, term: 1 } } as const;
  queue.push({ ...FROM_TO, kind: "proposeReply", request: REQUEST, outcome });
  queue.take();

  for (const index of [1, 2, 3]) queue.push(commitOf(index));

  assert.deepEqual(queue.take(), [commitOf(1), commitOf(2)]);
});

test("a queue full of entries still takes heartbeats, and the other way round", () => {
  const full = new SendQueue(systemClock);
  while (full.push(append(1, MIB)));
  const busy = new SendQueue(systemClock);
  while (busy.push(reply(1)));

  assert.equal(full.push(heartbeat(1)), true);
  assert.equal(busy.push(append(1, MIB)), true);
  assert.deepEqual([full.dropped, busy.dropped], [1, 1]);
});

test("an entry of the maximum size goes in the next frame despite many queued replies, within the frame limit", () => {
  const queue = new SendQueue(systemClock);
  for (let round = 0; round < 5_000; round++) queue.push(reply(round));
  assert.equal(queue.push(append(1, MAX_ENTRY_BYTES)), true);

  const messages = queue.take();

  assert.equal(messages.at(-1)?.kind, "append");
  const frame = encodeEnvelopeBytes({ clusterId: "t", from: "c1", to: "c2", messages });
  assert.ok(frame.length <= MAX_FRAME_BYTES);
  assert.ok(queue.take().length > 0);
});

longTest("a slow peer receives heartbeats while megabytes of entries are queued for it", async (context) => {
  const seen: string[] = [];
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger: silentLogger,
    services: [slowReader("c2", seen)],
    messageBytesMax: MAX_FRAME_BYTES,
  });
  const transport = createGrpcTransport({
    memberId: "c1",
    clusterId: "t",
    tls: null,
    electionMs: 1_000,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
  });
  context.after(async () => {
    await transport.close();
    await server.close(0);
  });
  transport.setPeers([{ id: "c2", address: server.address }]);
  await until(() => transport.links()[0]?.isConnected === true, "they are connected");
  const count = (7 * FRAME_BYTES) / MIB;

  transport.send(Array.from({ length: count }, (_, at) => append(at + 1, MIB - 1_024)));
  await until(() => seen.length > 0, "the first entries have arrived");
  for (let round = 1; round <= 50; round++) {
    transport.send([heartbeat(round)]);
    await systemClock.sleep(2);
  }
  await until(() => seen.includes(`entry ${count}`) && seen.includes("beat 50"), "all has arrived");

  const entriesBefore = (name: string): number =>
    seen.slice(0, seen.indexOf(name)).filter((each) => each.startsWith("entry")).length;
  const firstBeat = seen.find((name) => name.startsWith("beat")) ?? "";
  assert.ok(
    entriesBefore(firstBeat) <= count / 2,
    `the first one came behind ${entriesBefore(firstBeat)} entries`,
  );
});

/** A peer that reads one frame every 50 ms, like a busy host. */
function slowReader(id: string, seen: string[]) {
  return bindService(
    RaftService,
    {
      exchange: async function* (requests) {
        yield { envelope: { clusterId: "t", from: id, to: "c1", messages: [] } };
        for await (const { envelope } of requests) {
          seen.push(...decodeEnvelope(envelope).messages.map(nameOf));
          await systemClock.sleep(50);
        }
      },
      installSnapshot: async function* () {
        // Not used in this test.
      },
    },
    ["member"],
  );
}

function append(index: number, bytes: number): RaftMessage {
  const entry = { index, term: 1, kind: "command", payload: new Uint8Array(bytes) } as const;
  const previous = { index: index - 1, term: index === 1 ? 0 : 1 };
  return { ...FROM_TO, kind: "append", previous, entries: [entry], commit: 0 };
}

function commitOf(index: number): RaftMessage {
  return {
    ...FROM_TO,
    kind: "append",
    previous: { index, term: 1 },
    entries: [],
    commit: index,
    isQuiet: true,
  };
}

function heartbeat(round: number): RaftMessage {
  return { ...FROM_TO, kind: "heartbeat", round };
}

function reply(round: number): RaftMessage {
  return { ...FROM_TO, kind: "heartbeatReply", round, commit: 0 };
}

function nameOf(message: RaftMessage): string {
  switch (message.kind) {
    case "append":
      return `entry ${message.previous.index + 1}`;
    case "heartbeat":
      return `beat ${message.round}`;
    case "heartbeatReply":
      return `reply ${message.round}`;
    default:
      return message.kind;
  }
}
