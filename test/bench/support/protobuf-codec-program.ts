/** One round of test/bench/protobuf-codec.ts. Its argument is `ours` or `library`. */
import assert from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { DescMessage, MessageInitShape } from "@bufbuild/protobuf";
import { useDirectCodec } from "../../../common/grpc/codec/direct-codec.js";
import { deserializeMessage, serializeMessage } from "../../../common/grpc/codec/message-codec.js";
import { ConnectRequestSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { NodeState, Outcome } from "../../../proto/gen/clusterduck/v1/model_pb.js";
import { EntryKind, ExchangeRequestSchema } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { ReportRequestSchema } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import { ownCpuMs } from "./own-usage.js";

const MEASURE_MS = 100;
/** Reading the CPU time costs about as much as a small message. */
const CALLS_PER_READING = 100;

const sample = <Desc extends DescMessage>(desc: Desc, fields: MessageInitShape<Desc>) => ({ desc, fields });
const listOf = <Item>(length: number, item: (index: number) => Item): Item[] =>
  Array.from({ length }, (_, index) => item(index));
const nodeAt = (index: number) => ({ cluster: "web", addr: `10.0.1.${index}:8080` });

const heartbeat = {
  sequence: 86_400n,
  loopDelayP99Ms: 1.2,
  cpuPressure: 0.03,
  checks: 20,
  checkLatenessP99Ms: 0.8,
};
const repeats = {
  numbers: listOf(100, (index) => index + 1),
  latencyMs: listOf(100, (index) => 0.4 + index / 50),
  ageMs: listOf(100, (index) => index * 2.5),
  consecutive: listOf(100, () => 3_600),
};
const observations = listOf(20, (index) => ({
  node: nodeAt(index),
  check: "http",
  outcome: Outcome.PASSED,
  latencyMs: 1.7,
  ageMs: 120.5,
  consecutive: 1,
  number: index + 1,
}));
const evidence = {
  observer: "a1",
  check: "http",
  outcome: Outcome.PASSED,
  ageMs: 120.5,
  latencyMs: 1.7,
  consecutive: 5,
  threshold: 2,
};
const ballot = {
  voter: "c2",
  verdict: NodeState.HEALTHY,
  rule: "agent a1: passed 5 times in a row",
  evidence: [evidence],
};
const votes = listOf(20, (index) => ({
  node: nodeAt(index),
  epoch: 12n,
  policyRevision: 3n,
  ballot,
  isInformed: true,
}));
const append = {
  previous: { index: 120_000n, term: 7n },
  runs: [{ term: 7n, kind: EntryKind.COMMAND, payloads: [new Uint8Array(256).fill(120)] }],
  commit: 120_000n,
};
const SAMPLES = Object.entries({
  "Agent heartbeat": sample(ConnectRequestSchema, { message: { case: "heartbeat", value: heartbeat } }),
  "100 repeated results": sample(ConnectRequestSchema, {
    message: { case: "observations", value: { sequence: 9_000n, repeats } },
  }),
  "20 full results": sample(ConnectRequestSchema, {
    message: { case: "observations", value: { sequence: 9_000n, observations } },
  }),
  "20 health votes": sample(ReportRequestSchema, { message: { case: "votes", value: { votes } } }),
  "Raft append of 256 bytes": sample(ExchangeRequestSchema, {
    envelope: {
      clusterId: "9f86d081884c7d659a2feaa0c55ad015",
      from: "c1",
      to: "c2",
      messages: [{ term: 7n, body: { case: "append", value: append } }],
    },
  }),
});

function microsecondsPerCall(call: () => unknown): number {
  const startMs = ownCpuMs();
  let calls = 0;
  for (; ownCpuMs() - startMs < MEASURE_MS; calls += CALLS_PER_READING)
    for (let count = 0; count < CALLS_PER_READING; count++) call();
  return ((ownCpuMs() - startMs) * 1_000) / calls;
}

function measureSamples(): Record<string, number> {
  const figures: Record<string, number> = {};
  for (const [name, { desc, fields }] of SAMPLES) {
    const bytes = Buffer.from(toBinary<DescMessage>(desc, create<DescMessage>(desc, fields)));
    assert.ok(bytes.equals(serializeMessage(desc, fields)));
    assert.deepEqual(deserializeMessage(desc, bytes), fromBinary(desc, bytes));
    figures[`${name}: encode, µs`] = microsecondsPerCall(() => serializeMessage(desc, fields));
    figures[`${name}: decode, µs`] = microsecondsPerCall(() => deserializeMessage(desc, bytes));
  }
  return figures;
}

if (process.argv[2] === "ours") useDirectCodec(...SAMPLES.map(([, { desc }]) => desc));
// The first pass lets V8 optimize the code for all message types, as in a running daemon.
measureSamples();
console.log(JSON.stringify(measureSamples()));
