import { create } from "@bufbuild/protobuf";
import { WireType } from "@bufbuild/protobuf/wire";
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { systemClock } from "../../../common/async/clock.js";
import { createGrpcClient } from "../../../common/grpc/client.js";
import { createGrpcServer } from "../../../common/grpc/server.js";
import type { GrpcServer } from "../../../common/grpc/server.js";
import { createLogger, silentLogger } from "../../../common/logging/logger.js";
import { systemRandom } from "../../../common/async/random.js";
import { bindService } from "../../../common/grpc/service.js";
import { RaftMessageSchema, RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { longTest } from "../../../test/support/effort.js";
import { freePort } from "../../../test/support/free-port.js";
import { contentOf, concatPieces } from "../../../test/support/snapshots.js";
import { until } from "../../../test/support/until.js";
import type { RaftEntry } from "../raft/entry.js";
import type { RaftMessage, MessageOf } from "../raft/message.js";
import { MAX_ENTRY_BYTES } from "../replicated-log.js";
import { MAX_FRAME_BYTES } from "./codec.js";
import { createGrpcTransport } from "./grpc-transport.js";
import type { GrpcTransport } from "./grpc-transport.js";

test("messages arrive in order in both directions, including those sent before connecting", async (context) => {
  const one = await startMember(context, "c1");
  const two = await startMember(context, "c2");
  one.follow([two]);
  two.follow([one]);
  const sent = Array.from({ length: 500 }, (_, round) => heartbeatReply("c1", "c2", round));

  one.transport.send(sent);
  two.transport.send([heartbeatReply("c2", "c1", 7)]);

  await until(() => two.messages.length === 500 && one.messages.length === 1, "all have arrived");
  assert.deepEqual(two.messages, sent);
});

test("a member that knows no addresses replies over the inbound stream", async (context) => {
  const leader = await startMember(context, "c1");
  const joining = await startMember(context, "c2");
  leader.follow([joining]);
  leader.transport.send([heartbeatReply("c1", "c2", 1)]);
  await until(() => joining.messages.length === 1, "the leader is heard");

  joining.transport.send([heartbeatReply("c2", "c1", 2)]);

  await until(() => leader.messages.length === 1, "the answer is heard");
});

test("a stopped peer is reported as unreachable, and reconnected when it returns", async (context) => {
  const one = await startMember(context, "c1");
  const two = await startMember(context, "c2");
  one.follow([two]);
  one.transport.send([heartbeatReply("c1", "c2", 1)]);
  await until(() => two.messages.length === 1, "it is heard");

  await two.server.close(0);
  await until(() => one.unreachable.includes("c2"), "it is told");
  const link = one.transport.links()[0];
  const again = await startMember(context, "c2", { port: two.server.port });
  await until(() => one.transport.links()[0]?.isConnected === true, "it is found again");
  one.transport.send([heartbeatReply("c1", "c2", 2)]);

  assert.equal(link?.isConnected, false);
  await until(() => again.messages.length === 1, "it is heard again");
});

test("a member of another tier is rejected with the reason", async (context) => {
  const one = await startMember(context, "c1", { clusterId: "A" });
  const two = await startMember(context, "c2", { clusterId: "B" });

  one.follow([two]);

  await until(() => one.transport.links()[0]?.problem != null, "it is refused");
  assert.match(
    one.transport.links()[0]?.problem ?? "",
    /Rejected coordinator "c1": it belongs to coordinator tier A, but "c2" belongs to B/,
  );
  one.transport.send([heartbeatReply("c1", "c2", 1)]);
  assert.deepEqual(two.messages, []);
});

longTest(
  "members of different incarnations reject each other, and both report the reason and a hint",
  async (context) => {
    const one = await startMember(context, "c1");
    const two = await startMember(context, "c2", { incarnation: "5eed" });

    one.follow([two]);

    await until(() => one.transport.links()[0]?.refusal ?? null, "it is refused");
    const expected =
      /Rejected coordinator "c1": it belongs to the original coordinator tier t, but "c2" belongs to a restored copy \(incarnation 5eed\) of coordinator tier t\. recover-quorum or snapshot restore .* duckctl coordinators add NEW_ID/;
    assert.match(one.transport.links()[0]?.problem ?? "", expected);
    const [seen] = two.transport.links();
    assert.deepEqual([seen?.id, seen?.refusal !== null, seen?.isConnected], ["c1", true, false]);
    assert.match(seen?.problem ?? "", expected);
    const snapshot = await one.transport.sendSnapshot(snapshotTo("c2"), contentOf(new Uint8Array(1)));
    assert.equal(snapshot, false);
    assert.deepEqual([two.messages, two.snapshots], [[], []]);
  },
);

test("an empty incarnation equals the tier's ID, and an empty tier ID is not compared", async (context) => {
  const one = await startMember(context, "c1");
  const two = await startMember(context, "c2", { incarnation: "t" });
  const three = await startMember(context, "c3", { incarnation: "5eed", clusterId: "" });
  const four = await startMember(context, "c4", { incarnation: "5eed" });

  one.follow([two]);
  // c3 was standalone until now, and learns its tier's ID only later.
  three.follow([four]);

  await until(() => one.transport.links()[0]?.isConnected === true, "one and two are connected");
  await until(() => three.transport.links()[0]?.isConnected === true, "three and four are connected");
});

test("both ends report a closed stream once, and a failed connection attempt is not a disconnect", async (context) => {
  const one = await startMember(context, "c1");
  const two = await startMember(context, "c2");
  one.transport.setPeers([
    { id: "c2", address: two.server.address },
    { id: "c3", address: "127.0.0.1:1" },
  ]);
  await until(() => one.transport.links()[0]?.isConnected === true, "they are connected");

  await one.transport.close();
  await until(() => two.disconnected.length > 0, "the one that was called is told");
  const three = await startMember(context, "c3");
  three.follow([two]);
  await until(() => three.transport.links()[0]?.isConnected === true, "they are connected");
  await two.server.close(0);
  await until(() => three.disconnected.length > 0, "the one that called is told");

  await until(() => three.unreachable.length > 2, "it has tried again");
  assert.deepEqual(two.disconnected, ["c1", "c3"]);
  assert.deepEqual(three.disconnected, ["c2"]);
  assert.deepEqual(one.disconnected, []);
});

/** Two members whose connection passes through a relay, which can hold the data as a stalled process does. */
async function startStallingPair(context: Context) {
  const warnings: unknown[] = [];
  const one = await startMember(context, "c1", {
    onWarning: (fields, event) => warnings.push([event, fields]),
  });
  const two = await startMember(context, "c2");
  const sockets: Socket[] = [];
  const relay = createServer((near) => {
    const far = connect(Number(two.server.address.split(":")[1]), "127.0.0.1");
    sockets.push(near, far);
    near.on("data", (chunk) => far.write(chunk)).on("error", () => undefined);
    far.on("data", (chunk) => near.write(chunk)).on("error", () => undefined);
  }).listen(0, "127.0.0.1");
  await once(relay, "listening");
  context.after(() => {
    relay.close();
    for (const socket of sockets) socket.destroy();
  });
  one.transport.setPeers([{ id: "c2", address: `127.0.0.1:${(relay.address() as AddressInfo).port}` }]);
  await until(() => one.transport.links()[0]?.isConnected === true, "they are connected");
  const toAll = (action: "pause" | "resume") => sockets.forEach((socket) => socket[action]());
  return { one, two, toAll, warnings, connections: () => sockets.length / 2 };
}

longTest(
  "a peer that keeps stalling for less than the election timeout keeps its connection",
  async (context) => {
    const { one, two, toAll, connections } = await startStallingPair(context);

    for (let round = 1; round <= 4; round++) {
      toAll("pause");
      one.transport.send([heartbeatReply("c1", "c2", round)]);
      await sleep(900);
      toAll("resume");
      await until(() => two.messages.length === round, "the message has arrived");
    }

    assert.deepEqual([connections(), one.unreachable], [1, []]);
  },
);

longTest(
  "a connection that leaves messages unanswered is logged, given up and opened again",
  async (context) => {
    const { one, toAll, warnings, connections } = await startStallingPair(context);

    toAll("pause");

    await until(() => {
      one.transport.send([heartbeatReply("c1", "c2", 0)]);
      return warnings.length > 0;
    }, "it is logged");
    assert.match(JSON.stringify(warnings), /raft\.peer_slow.*"peer":"c2".*no keepalive response/);
    // One late ping must not start an election.
    assert.deepEqual([one.disconnected, one.unreachable], [[], []]);
    await until(() => connections() === 2, "it has connected again");
    assert.deepEqual(one.disconnected, ["c2"]);
  },
);

longTest(
  "a heartbeat that is repeated on a silent connection arrives before the ping times out",
  async (context) => {
    const { one, two, toAll, warnings } = await startStallingPair(context);
    two.follow([one]);
    two.transport.send([heartbeatReply("c2", "c1", 0)]);
    await until(() => one.messages.length === 1, "the other stream works");

    toAll("pause");
    for (let round = 1; round <= 3; round++) {
      // The peer's own messages say nothing about this connection.
      two.transport.send([heartbeatReply("c2", "c1", round)]);
      one.transport.send([heartbeatReply("c1", "c2", round)]);
      await sleep(100);
    }

    await until(() => two.messages.length > 0, "a heartbeat has arrived");
    assert.deepEqual(warnings, []);
  },
);

longTest(
  "while its own connection is silent, a member sends on the stream that the peer opened",
  async (context) => {
    const { one, two, toAll, warnings } = await startStallingPair(context);
    two.follow([one]);
    one.transport.send([heartbeatReply("c1", "c2", 0)]);
    two.transport.send([heartbeatReply("c2", "c1", 0)]);
    await until(() => one.messages.length === 1 && two.messages.length === 1, "both are heard");

    toAll("pause");
    await until(() => warnings.length > 0, "the silence is noticed");
    one.transport.send([heartbeatReply("c1", "c2", 1)]);

    await until(() => two.messages.length === 2, "the message has arrived", 10_000);
  },
);

longTest(
  "a removed member is rejected immediately with the reason, but still receives messages",
  async (context) => {
    const one = await startMember(context, "c1");
    const two = await startMember(context, "c2");
    const removed = new Set<string>();
    two.transport.restrictTo({
      isMember: () => true,
      isRemoved: (id) => removed.has(id),
      proofFor: () => new Uint8Array(),
    });
    one.follow([two]);
    two.follow([one]);
    one.transport.send([heartbeatReply("c1", "c2", 1)]);
    await until(() => two.messages.length === 1, "it was heard");

    removed.add("c1");
    one.transport.send([heartbeatReply("c1", "c2", 2)]);
    await until(() => one.transport.links()[0]?.problem != null, "it is told why");

    assert.match(one.transport.links()[0]?.problem ?? "", /"c1" was removed from this tier\. Stop it/);
    assert.equal(await one.transport.sendSnapshot(snapshotTo("c2"), contentOf(new Uint8Array(10))), false);
    two.transport.send([heartbeatReply("c2", "c1", 3)]);
    await until(() => one.messages.length === 1, "it is told that it was removed");
    assert.deepEqual([two.messages.length, two.snapshots.length], [1, 0]);
  },
);

longTest(
  "messages and snapshots from an unknown peer are rejected until it presents a membership proof",
  async (context) => {
    const one = await startMember(context, "c1");
    const two = await startMember(context, "c2");
    const key = new Set<string>();
    const roll = {
      isMember: () => false,
      isRemoved: () => false,
      proofFor: (id: string) => Buffer.from(key.has(id) ? `proof of ${id}` : ""),
    };
    two.transport.restrictTo({ ...roll, proofFor: (id) => Buffer.from(`proof of ${id}`) });
    one.transport.restrictTo(roll);
    one.follow([two]);
    one.transport.send([heartbeatReply("c1", "c2", 1)]);
    await until(() => one.transport.links()[0]?.problem != null, "it is told why");

    assert.match(one.transport.links()[0]?.problem ?? "", /"c1": it is not a member .* transfer-leader/);
    assert.equal(await one.transport.sendSnapshot(snapshotTo("c2"), contentOf(new Uint8Array(10))), false);
    assert.deepEqual([two.messages.length, two.snapshots.length], [0, 0]);

    key.add("c1");
    await until(() => one.transport.links()[0]?.isConnected === true, "it has proved that it is one");
    one.transport.send([heartbeatReply("c1", "c2", 2)]);
    await until(() => two.messages.length === 1, "it is heard");
    assert.equal(await one.transport.sendSnapshot(snapshotTo("c2"), contentOf(new Uint8Array(10))), true);
  },
);

test("an address that belongs to another member is reported", async (context) => {
  const one = await startMember(context, "c1");
  const two = await startMember(context, "c2");

  one.transport.setPeers([{ id: "c3", address: two.server.address }]);

  await until(() => one.transport.links()[0]?.problem != null, "it is refused");
  assert.match(
    one.transport.links()[0]?.problem ?? "",
    /messages for coordinator "c3": this is coordinator "c2"/,
  );
});

test("messages beyond the send queue's limit are dropped, and the peer is reported as unreachable", async (context) => {
  const one = await startMember(context, "c1");
  const two = await startMember(context, "c2");
  one.follow([two]);
  const entry: RaftEntry = { index: 1, term: 1, kind: "command", payload: new Uint8Array(1024 * 1024) };
  const previous = { index: 0, term: 0 };
  const append: RaftMessage = {
    from: "c1",
    to: "c2",
    term: 1,
    kind: "append",
    previous,
    entries: [entry],
    commit: 0,
  };

  one.transport.send(Array.from({ length: 100 }, () => append));

  assert.ok((one.transport.links()[0]?.droppedMessages ?? 0) >= 60);
  await until(() => one.unreachable.includes("c2"), "the core is told");
});

longTest("entries up to the maximum size arrive intact", async (context) => {
  const one = await startMember(context, "c1");
  const two = await startMember(context, "c2");
  one.follow([two]);
  const appendOf = (index: number, bytes: number): RaftMessage => {
    const entries = [
      { index, term: 1, kind: "command" as const, payload: new Uint8Array(bytes).fill(index) },
    ];
    const previous = { index: index - 1, term: index === 1 ? 0 : 1 };
    return { from: "c1", to: "c2", term: 1, kind: "append", previous, entries, commit: 0 };
  };
  const sent = [appendOf(1, 1), appendOf(2, MAX_ENTRY_BYTES), appendOf(3, 5_000_000), appendOf(4, 1)];

  one.transport.send(sent.slice(0, 3));
  await until(() => two.messages.length === 3, "the large ones have arrived");
  one.transport.send(sent.slice(3));

  await until(() => two.messages.length === 4, "all have arrived");
  const seen = two.messages.map((message) => (message.kind === "append" ? message.entries[0] : undefined));
  assert.deepEqual(
    seen.map((entry) => [entry?.index, entry?.payload.length, entry?.payload.at(-1)]),
    [
      [1, 1, 1],
      [2, MAX_ENTRY_BYTES, 2],
      [3, 5_000_000, 3],
      [4, 1, 4],
    ],
  );
});

test("a snapshot of many chunks arrives intact", async (context) => {
  const one = await startMember(context, "c1");
  const two = await startMember(context, "c2");
  one.follow([two]);
  const data = new Uint8Array(5_500_000).map((_, at) => at % 251);

  const isInstalled = await one.transport.sendSnapshot(snapshotTo("c2"), contentOf(data));

  assert.equal(isInstalled, true);
  assert.deepEqual(two.snapshots[0]?.message, snapshotTo("c2"));
  assert.ok(Buffer.from(data).equals(two.snapshots[0]?.data ?? Buffer.alloc(0)));
});

test("a snapshot to a stopped peer is reported as not installed", async (context) => {
  const one = await startMember(context, "c1");
  const two = await startMember(context, "c2");
  one.follow([two]);
  await two.server.close(0);

  const sending = one.transport.sendSnapshot(snapshotTo("c2"), contentOf(new Uint8Array(10)));
  one.transport.setPeers([]);
  await one.transport.close();

  assert.equal(await sending, false);
});

test("messages of an unknown kind are skipped and logged once, and the stream stays open", async (context) => {
  const warnings: unknown[] = [];
  const older = await startMember(context, "c1", { onWarning: (fields) => void warnings.push(fields) });
  const newer = createGrpcClient(RaftService, older.server.address);
  context.after(async () => newer.close());
  const unknown = create(RaftMessageSchema, { term: 1n });
  unknown.$unknown = [{ no: 77, wireType: WireType.LengthDelimited, data: new Uint8Array([0]) }];
  const frames = async function* () {
    for (let round = 0n; round < 3n; round++) {
      const known = { term: 1n, body: { case: "heartbeatReply" as const, value: { round, commit: 0n } } };
      yield { envelope: { clusterId: "t", from: "c2", to: "c1", messages: [unknown, known] } };
    }
    await until(() => older.messages.length === 3, "what is known has arrived");
  };

  for await (const _answer of newer.call.exchange(frames())) if (older.messages.length === 3) break;

  assert.deepEqual(
    older.messages.map((message) => message.kind === "heartbeatReply" && message.round),
    [0, 1, 2],
  );
  assert.equal(warnings.length, 1);
  assert.match(JSON.stringify(warnings), /"peer":"c2","kind":77/);
});

test("a response from another member than the one at that address is refused and reported", async (context) => {
  const one = await startMember(context, "c1");
  const handlers = {
    exchange: async function* () {
      yield { envelope: { clusterId: "t", from: "c3", to: "c1" } };
    },
    installSnapshot: () => assert.fail("no snapshot is sent"),
  };
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger: silentLogger,
    services: [bindService(RaftService, handlers, ["member"])],
  });
  context.after(() => server.close(0));

  one.transport.setPeers([{ id: "c2", address: server.address }]);

  const problem = (): string => one.transport.links()[0]?.problem ?? "";
  await until(
    () => problem().includes('belongs to coordinator "c3", not to "c2". Check the Raft address'),
    problem,
  );
  assert.ok(one.unreachable.includes("c2"));
  assert.deepEqual(one.disconnected, [], "it never counted as connected");
});

type TestMember = {
  readonly transport: GrpcTransport;
  readonly server: GrpcServer;
  readonly id: string;
  readonly messages: RaftMessage[];
  readonly unreachable: string[];
  readonly disconnected: string[];
  readonly snapshots: { readonly message: MessageOf<"installSnapshot">; readonly data: Uint8Array }[];
  follow(peers: readonly TestMember[]): void;
};
type Context = { after(callback: () => Promise<void>): void };

async function startMember(
  context: Context,
  id: string,
  options: {
    readonly clusterId?: string;
    readonly incarnation?: string;
    readonly port?: number;
    readonly onWarning?: (fields: unknown, event: string) => void;
  } = {},
): Promise<TestMember> {
  const transport = createGrpcTransport({
    memberId: id,
    clusterId: options.clusterId ?? "t",
    incarnation: options.incarnation ?? "",
    tls: null,
    electionMs: 1_000,
    clock: systemClock,
    random: systemRandom,
    logger: {
      ...(process.env["DEBUG"] === undefined ? silentLogger : createLogger({ program: id })),
      ...(options.onWarning === undefined
        ? {}
        : { warn: (event, fields) => options.onWarning?.(fields, event) }),
    },
  });
  const messages: RaftMessage[] = [];
  const unreachable: string[] = [];
  const disconnected: string[] = [];
  const snapshots: TestMember["snapshots"] = [];
  transport.start({
    onMessages: (arrived) => void messages.push(...arrived),
    onUnreachable: (peer) => void unreachable.push(peer),
    onDisconnected: (peer) => void disconnected.push(peer),
    onSnapshot: async (message, data) => void snapshots.push({ message, data: await concatPieces(data) }),
  });
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: options.port ?? (await freePort()) },
    logger: silentLogger,
    services: [transport.service],
    messageBytesMax: MAX_FRAME_BYTES,
  });
  context.after(async () => {
    await transport.close();
    await server.close(0);
  });
  const follow = (peers: readonly TestMember[]): void =>
    transport.setPeers(peers.map((peer) => ({ id: peer.id, address: peer.server.address })));
  return { transport, server, id, messages, unreachable, disconnected, snapshots, follow };
}

function heartbeatReply(from: string, to: string, round: number): RaftMessage {
  return { from, to, term: 1, kind: "heartbeatReply", round, commit: 0 };
}

function snapshotTo(to: string): MessageOf<"installSnapshot"> {
  const membership = [{ id: "c1", role: "voter", address: "" }] as const;
  return { from: "c1", to, term: 3, kind: "installSnapshot", last: { index: 9, term: 2 }, membership };
}
