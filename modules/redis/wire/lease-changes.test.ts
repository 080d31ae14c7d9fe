import assert from "node:assert/strict";
import { test } from "node:test";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";

import { LeaseRequestSchema, LeaseSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { fc } from "../../../test/support/properties.js";
import { LeaseRequester, LeaseResponder } from "./lease-changes.js";
import { decodeLease, decodeLeaseRequest, encodeLease, encodeLeaseRequest } from "./lease.js";

const transmit = (schema, fields) => fromBinary(schema, toBinary(schema, create(schema, fields)));
const nodeAt = (at: number) => ({ cluster: `r${at}`, addr: "a:1" });
const USUAL = {
  state: "leading",
  isResumable: false,
  runId: "run",
  termsId: "1",
  liveness: { activity: "responsive", silentMs: 5, isProcessVisible: true },
  upstream: { runId: "other", silentMs: 7 },
  sample: { outline: "primary", offset: 2 ** 40, keys: 1, aofBytes: 0 },
};

/** Each differs from the usual report in one detail. */
const REPORTS = [
  {},
  { state: "fenced" },
  { isResumable: true },
  { runId: "new" },
  { termsId: "2" },
  { isObserved: true },
  { isStopping: true },
  ...[{ activity: "gone" }, { silentMs: null }, { silentMs: 900 }, { isProcessVisible: false }].map(
    (change) => ({
      liveness: { ...USUAL.liveness, ...change },
    }),
  ),
  ...[
    undefined,
    { runId: "new", silentMs: 7 },
    { runId: "other", silentMs: 0 },
    { runId: "other", silentMs: 7, offset: 0 },
  ].map((upstream) => ({
    upstream,
  })),
  ...[
    ["b", "a"],
    ["c", "b", "a"],
  ].map((replicationIds) => ({ followed: { runId: "other", replicationIds } })),
  { sample: undefined },
  ...[{ outline: "replica" }, { offset: 2 ** 40 + 1 }, { keys: 0 }, { aofBytes: 9 }].map((change) => ({
    sample: { ...USUAL.sample, ...change },
  })),
].map((change) => ({ ...USUAL, ...change }));

const TERMS = { node: nodeAt(0), id: "1", leaseMs: 5_000, watched: { "b:1": "run" }, trustsCounters: true };
const LEASES = [
  {},
  { granted: [] },
  { granted: [nodeAt(1)] },
  { refused: [nodeAt(1)] },
  { objections: { "r0/b:1": "is behind" } },
  { livingRunIds: ["run"] },
  { isRelayed: true },
  { shortestLeaseMs: 5_000 },
  ...[
    { id: "2" },
    { leaseMs: 1_200 },
    { watched: {} },
    { watched: { "b:1": "new" } },
    { trustsCounters: false },
  ].map((change) => ({
    terms: [{ ...TERMS, ...change }],
  })),
].map((change) => ({ granted: [nodeAt(0)], refused: [], terms: [TERMS], ...change }));

function stream(sendsChanges = true) {
  const [agent, coordinator] = [Object.assign(new LeaseRequester(), { sendsChanges }), new LeaseResponder()];
  const request = (nodes, askedAtMs = 1) => transmit(LeaseRequestSchema, agent.encode({ askedAtMs, nodes }));
  return { agent, coordinator, request };
}

test("any sequence of lease requests arrives as if each were sent in full", () => {
  const report = fc.oneof(fc.constant(USUAL), fc.constantFrom(...REPORTS));
  const servers = fc.constantFrom([0, 1, 2], [0, 1, 2], [0, 1, 2], [0, 2, 1], [0, 1]);
  const requests = fc.array(fc.tuple(servers, fc.tuple(report, report, report)), {
    minLength: 2,
    maxLength: 8,
  });
  fc.assert(
    fc.property(requests, (all) => {
      const { coordinator, request } = stream();
      for (const [places, reports] of all) {
        const nodes = places.map((at) => ({ node: nodeAt(at), ...reports[at] }));

        const full = transmit(LeaseRequestSchema, encodeLeaseRequest({ askedAtMs: 1, nodes }));
        assert.deepEqual(coordinator.decode(request(nodes)), decodeLeaseRequest(full));
      }
    }),
  );
});

test("any two leases in a row arrive as if each were sent in full", () => {
  for (const first of LEASES)
    for (const second of LEASES) {
      const { agent, coordinator, request } = stream();
      for (const _ of [1, 2]) coordinator.decode(request([{ node: nodeAt(0), ...USUAL }]));

      for (const lease of [
        { ...first, askedAtMs: 1 },
        { ...second, askedAtMs: 2 },
      ])
        assert.deepEqual(
          decodeLease(agent.expand(transmit(LeaseSchema, coordinator.encode(lease)))),
          decodeLease(transmit(LeaseSchema, encodeLease(lease))),
        );
    }
});

test("while nothing changes, a server costs eight bytes per request and none per response", () => {
  const { coordinator, request } = stream();
  const nodes = Array.from({ length: 100 }, (_, at) => ({ node: nodeAt(at), ...USUAL }));
  const lease = { askedAtMs: 1, granted: nodes.map(({ node }) => node), refused: [] };
  coordinator.decode(request(nodes));
  coordinator.encode(lease);

  const repeated = request(nodes);
  coordinator.decode(repeated);

  assert.ok(toBinary(LeaseRequestSchema, repeated).length < 8 * nodes.length + 20);
  assert.ok(
    toBinary(LeaseSchema, create(LeaseSchema, coordinator.encode({ ...lease, askedAtMs: 2 }))).length < 20,
  );
});

test("older coordinators get only full requests, and older agents only full leases", () => {
  const { coordinator, request } = stream(false);
  for (const askedAtMs of [1, 2, 3]) {
    const wire = request([{ node: nodeAt(0), ...USUAL }], askedAtMs);
    coordinator.decode(wire);

    assert.deepEqual([wire.nodes.length, wire.changes], [1, undefined]);
    assert.deepEqual(coordinator.encode({ ...LEASES[0], askedAtMs }).granted, [nodeAt(0)]);
  }
});

test("changes that do not fit the previous request are refused with the reason", () => {
  const refusal = (changes, nodes = []) => {
    const { coordinator, request } = stream();
    coordinator.decode(request([{ node: nodeAt(0), ...USUAL }]));
    return () => coordinator.decode(create(LeaseRequestSchema, { changes, nodes }));
  };

  for (const changes of [
    {},
    { positions: [0] },
    { silencesMs: [1, 1, 1, 1] },
    { silencesMs: [1, 1], figures: [1, 1, 1, 1] },
  ])
    assert.throws(refusal(changes), /do not fit the 1 servers of the previous one/);
  assert.throws(refusal({ silencesMs: [Number.NaN, 1] }), /silence is NaN, expected at least 0/);
  assert.throws(
    refusal({ silencesMs: [1, 1], figures: [0, -1, 1, 1] }),
    /figures -1, 1 and 1, expected at least 0/,
  );
  assert.throws(() => new LeaseRequester().expand(create(LeaseSchema, { isRepeat: true })), /none was sent/);
});
