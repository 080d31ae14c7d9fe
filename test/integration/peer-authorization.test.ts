/** A peer with a valid certificate cannot exceed its permissions. Uses the built programs over TLS. */
import assert from "node:assert/strict";
import { after, before } from "node:test";
import type { TestContext } from "node:test";
import { createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { inspect } from "node:util";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { messageOf } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { VERSION } from "../../common/version.js";
import { Wakeup } from "../../common/async/wakeup.js";
import { encodeObservationReport } from "../../common/wire/observation.js";
import type { Position } from "../../coordinator/log/raft/entry.js";
import type { Append } from "../../coordinator/log/raft/message.js";
import { decodeEnvelope, encodeEnvelope } from "../../coordinator/log/transport/codec.js";
import { encodeCommand } from "../../coordinator/state/codec.js";
import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ConnectRequestSchema, HelloSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { RaftService } from "../../proto/gen/clusterduck/v1/raft_pb.js";
import { atEnd } from "../support/at-end.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { aReport, REFUSED } from "../support/decision-fixtures.js";
import { longTest } from "../support/effort.js";
import { until } from "../support/until.js";
import { createTlsTier } from "../support/tls.js";
import type { TestTlsTier } from "../support/tls.js";

let tls: TestTlsTier;
before(async () => {
  tls = await createTlsTier();
});
after(() => tls.remove());

/**
 * Stands in for another host. The kernel refuses TCP connections to a multicast address, so no check leaves this host.
 */
const ELSEWHERE = "239.255.0.1";
const YAML = `clusters: {web: {type: http, nodes: ["127.0.0.1:1"], health_checks: [{type: tcp, every: 1h}]}}`;

longTest("a coordinator that never joined is not accepted as the leader", async (t) => {
  const tier = await startCoordinatorTier(t, { size: 1, yaml: YAML, tls });
  await tier.settled();
  const added = {
    type: "addNode",
    node: { cluster: "web", addr: "127.0.0.1:666" },
    attributes: {},
    isIdempotent: true,
  } as const;

  const end = await claimToLead(t, tier.of("c1").raft, [
    encodeCommand({ atMs: Date.now(), by: "mallory", command: added }),
  ]);

  const nodes = await tier.duckctl("nodes", "list", "web", "-o", "name");
  assert.deepEqual([nodes.code, nodes.out], [0, "web/127.0.0.1:1\n"], nodes.err);
  assert.match(end, /"mallory": it is not a member/);
});

longTest(
  "an agent cannot mark nodes of other hosts down, whatever observations or addresses it claims",
  async (t) => {
    const service = await startTcpServer(t);
    const node = { cluster: "web", addr: service };
    const tier = await startCoordinatorTier(t, {
      size: 1,
      yaml: `clusters: {web: {type: http, nodes: ["${service}", "${ELSEWHERE}:80"], health_checks: [{type: tcp, every: 200ms}]}}`,
      tls,
    });
    await eventually("the node is up", async () => (await stateOf(tier, service)) === "healthy");
    const mallory = await connectAgent(t, tier.of("c1").grpc, { addresses: [ELSEWHERE], host: "elsewhere" });

    mallory.report({
      node,
      check: "tcp",
      consecutive: 9,
      refusals: 9,
      hasProcessExited: true,
      isDoubt: false,
      observation: { outcome: "failed", reason: "refused", detail: "so I say", latencyMs: 1 },
      takenAtMs: performance.now(),
    });
    await mallory.acknowledged();

    const explained = await tier.duckctl("explain", "web", service);
    assert.doesNotMatch(explained.out, /mallory/);
    assert.match(explained.out, /healthy/);
    assert.deepEqual(mallory.assigned(), []);
  },
);

longTest("an agent that exceeds the limit for observation numbers is disconnected", async (t) => {
  const tier = await startCoordinatorTier(t, { size: 1, yaml: YAML, tls });
  const mallory = await connectAgent(t, tier.of("c1").grpc, {});
  const node = { cluster: "web", addr: "127.0.0.1:1" };

  mallory.report(aReport(node, REFUSED, performance.now()), 65_537);

  assert.match(await mallory.ended, /has the number 65537, expected at most 65536/);
});

longTest("an agent gets no secrets of a cluster that has not admitted its nodes", async (t) => {
  const tier = await startCoordinatorTier(t, {
    size: 1,
    yaml: `clusters: {cache: {type: redis, nodes: ["127.0.0.1:1"], health_checks: [{type: basic, password: s3cret}]}}`,
    tls,
  });
  await tier.settled();
  const declared = {
    node: { cluster: "cache", addr: "127.0.0.1:2" },
    attributes: { "ca-file": "/nonexistent" },
  };

  const mallory = await connectAgent(t, tier.of("c1").grpc, { nodes: [declared] });
  await tier
    .of("c1")
    .program()
    .event(({ event }) => event === "agent.nodes_wait");
  await mallory.acknowledged();

  const nodes = await tier.duckctl("nodes", "list", "cache", "-o", "name");
  assert.deepEqual([nodes.code, nodes.out], [0, "cache/127.0.0.1:1\n"], nodes.err);
  assert.doesNotMatch(inspect(mallory.assigned(), { depth: null }), /s3cret/);
});

longTest(
  "an agent that is asked for a second opinion gets no secrets of a cluster in which it has no nodes",
  async (t) => {
    const checks = "[{type: basic, password: s3cret, every: 200ms}, {type: tcp, every: 200ms}]";
    const tier = await startCoordinatorTier(t, {
      size: 1,
      yaml: `clusters: {cache: {type: redis, nodes: ["127.0.0.2:1", "${ELSEWHERE}:1"], health_checks: ${checks}}}`,
      tls,
    });

    const mallory = await connectAgent(t, tier.of("c1").grpc, {});
    const keepAlive = setInterval(() => void mallory.acknowledged(), 1_000);
    atEnd(t, () => clearInterval(keepAlive));
    await until(() => mallory.probed().length > 0, "mallory is asked");

    const probes = inspect(mallory.probed(), { depth: null });
    assert.match(probes, /'tcp'/);
    assert.doesNotMatch(probes, /s3cret/);
  },
);

async function stateOf(tier: CoordinatorTier, addr: string): Promise<string> {
  const { out } = await tier.duckctl("nodes", "list", "-o", "json");
  const nodes = JSON.parse(out === "" ? "[]" : out) as { addr: string; state: string }[];
  return nodes.find((each) => each.addr === addr)?.state ?? "";
}

async function startTcpServer(t: TestContext): Promise<string> {
  const server = createServer((socket) => socket.on("error", () => undefined).end());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  atEnd(t, () => server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Connects as an agent with a valid certificate, and lets the test choose its messages. */
async function connectAgent(
  t: TestContext,
  address: string,
  hello: MessageInitShape<typeof HelloSchema>,
): Promise<{
  readonly report: (report: ObservationReport, number?: number) => void;
  /** Resolves with the coordinator's error message when the stream ends. */
  readonly ended: Promise<string>;
  /** Resolves when the coordinator has acknowledged all observations sent so far. */
  readonly acknowledged: () => Promise<void>;
  readonly assigned: () => readonly unknown[];
  /** The nodes that the agent was asked to probe for a second opinion. */
  readonly probed: () => readonly unknown[];
}> {
  const source = await tls.open(await tls.issue("agent", "mallory"), "agent");
  const client = createGrpcClient(AgentService, address, { tls: source });
  const ended = new AbortController();
  atEnd(t, () => {
    ended.abort();
    client.close();
    source.close();
  });
  const queue: MessageInitShape<typeof ConnectRequestSchema>["message"][] = [];
  const wakeup = new Wakeup();
  let [sent, acknowledgedSequence] = [0, -1];
  const [assigned, probed]: [unknown[], unknown[]] = [[], []];
  const send = (message: (typeof queue)[number]): void => {
    queue.push(message);
    wakeup.wake();
  };
  const frames = async function* () {
    while (!ended.signal.aborted) {
      const message = queue.shift();
      if (message === undefined) await wakeup.wait(ended.signal);
      else yield { message };
    }
  };
  const own = { agentId: "mallory", bootId: "b1", version: VERSION, networkIdentity: "elsewhere" };
  send({ case: "hello", value: { ...own, ...hello } });
  const listen = async (): Promise<void> => {
    for await (const { message } of client.call.connect(frames(), { signal: ended.signal })) {
      if (message.case === "acknowledgement") acknowledgedSequence = Number(message.value.sequence);
      if (message.case === "assignment") assigned.push(...message.value.nodes);
      if (message.case === "probe") probed.push(message.value.node);
    }
  };
  return {
    ended: listen().then(() => "", messageOf),
    report: (report, number = 0) =>
      send({
        case: "observations",
        value: {
          sequence: BigInt(++sent),
          observations: [{ ...encodeObservationReport(report, performance.now()), number }],
        },
      }),
    acknowledged: async () => {
      send({ case: "heartbeat", value: { sequence: 1n } });
      await until(() => acknowledgedSequence >= sent, "mallory's observations are acknowledged");
    },
    assigned: () => assigned,
    probed: () => probed,
  };
}

/** Sends c1 committed entries from mallory, who claims to be the leader of a later term. Resolves with the outcome. */
async function claimToLead(
  t: TestContext,
  address: string,
  payloads: readonly Uint8Array[],
): Promise<string> {
  const source = await tls.open(await tls.issue("member", "mallory"), "member");
  const client = createGrpcClient(RaftService, address, { tls: source, member: "c1" });
  atEnd(t, () => {
    client.close();
    source.close();
  });
  const term = 1_000;
  const append = (previous: Position, commit: number, entries: Append["entries"]) => ({
    envelope: encodeEnvelope({
      clusterId: "",
      from: "mallory",
      to: "c1",
      messages: [{ kind: "append", from: "mallory", to: "c1", term, previous, entries, commit }],
    }),
  });
  let resolveLast: (last: Position) => void = () => undefined;
  const last = new Promise<Position>((resolve) => (resolveLast = resolve));
  const frames = async function* () {
    // c1 rejects a position beyond its log, and the rejection reveals where the log ends.
    yield append({ index: 1_000_000, term }, 0, []);
    const previous = await last;
    const entries = payloads.map((payload, at) => ({
      index: previous.index + 1 + at,
      term,
      payload,
      kind: "command" as const,
    }));
    yield append(previous, previous.index + entries.length, entries);
    await new Promise(() => undefined);
  };
  try {
    for await (const { envelope } of client.call.exchange(frames())) {
      for (const message of decodeEnvelope(envelope).messages) {
        if (message.kind !== "appendReply") continue;
        if (message.isAccepted) return "it is followed";
        resolveLast(message.hint);
      }
    }
    return "the stream ended";
  } catch (thrown) {
    return messageOf(thrown);
  }
}
