import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { create } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";

import { ADMIN_GRANT } from "../../../common/auth/roles.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import type { BoundService, ServiceHandlers } from "../../../common/grpc/service.js";
import { XDS_TYPES, TYPE_URL_PREFIX } from "../../../common/model/envoy-resources.js";
import { DeltaDiscoveryRequestSchema } from "../../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import type { AggregatedDiscoveryService } from "../../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import { LoadStatsRequestSchema } from "../../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";
import type { LoadReportingService } from "../../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { bundleFixture } from "../../../test/support/delivery-fixtures.js";
import { fakeReplica } from "../../../test/support/fake-replica.js";
import { until } from "../../../test/support/until.js";
import { NOT_CONNECTED } from "../../state/proxies/deliveries.js";
import { loadEncoder } from "./encode.js";
import { EnvoyService } from "./service.js";

test("an Envoy that died with its coordinator is unreachable, but one connected to another coordinator is not", async (t) => {
  const { clock, envoys, record, states } = startOnLeader(t);
  await record("gone", "g1", "");
  await record("elsewhere", "g1", "");
  envoys.setBundles("edge", () => bundleFixture("g1", { kind: "envoy" }));
  let others: readonly string[] | null = null;
  envoys.setRemoteEnvoys(() => others);

  await clock.advance(60_000);
  assert.deepEqual(states(), ["elsewhere converged", "gone converged"], "not all have told");

  others = ["edge@elsewhere"];
  await clock.advance(9_000);
  assert.deepEqual(states(), ["elsewhere converged", "gone converged"], "it may be on its way");
  await clock.advance(2_000);
  assert.deepEqual(states(), ["elsewhere converged", "gone unreachable"]);
});

test("an Envoy that has been silent for an hour is dropped from the status", async (t) => {
  const { clock, envoys, record, states } = startOnLeader(t);
  envoys.setRemoteEnvoys(() => null);
  await record("gone", "g2", NOT_CONNECTED);
  await record("elsewhere", "g2", "");
  await record("refusing", "g2", "Envoy refuses its listeners: the port is in use");
  await record("silent", "g1", "");
  envoys.setBundles("edge", () => bundleFixture("g2", { kind: "envoy" }));

  await clock.advance(3_600_000);
  assert.deepEqual(states(), ["elsewhere converged", "gone unreachable", "refusing failed", "silent behind"]);

  await clock.advance(1);
  assert.deepEqual(states(), ["elsewhere converged", "refusing failed"]);

  // An Envoy connected to another coordinator gets time to respond.
  envoys.setBundles("edge", () => bundleFixture("g3", { kind: "envoy" }));
  assert.ok(states().includes("elsewhere pending"));
});

test("the number of Envoy names and the length of NACK errors are limited", async (t) => {
  const { envoys, record, replica } = startOnLeader(t);
  replica.setBalancers([{ name: "edge", clusters: [], deliver: "ads" } as unknown as BalancerConfig]);
  const text = JSON.stringify({
    clusters: [{ name: "web" }],
    endpoints: [],
    listeners: [],
    routes: [],
    secrets: [],
  });
  envoys.setBundles("edge", () => bundleFixture("g1", { kind: "envoy", files: [{ role: "config", text }] }));
  const { deliveries } = replica.state;

  await nack(envoys, "edge1", { why: "x".repeat(1_000_000), isOver: () => deliveries.has("edge@edge1") });
  assert.match(deliveries.get("edge@edge1")?.error ?? "", /^Envoy rejected its clusters: x{1000,1100}…$/);

  for (let at = 1; at < 5_000; at++) await record(`other${at}`, "g1", "");
  await nack(envoys, "edge1", { why: "known ones may come again", isOver: () => true });
  await assert.rejects(nack(envoys, "edge2", { why: "", isOver: () => true }), {
    code: "OVERLOADED",
    message: /limit of 5000 Envoys/,
  });
});

test("a load report with an invalid node ID is refused", async (t) => {
  const { envoys } = startOnLeader(t);
  const [, { handlers }] = envoys.services as readonly [BoundService, BoundService];
  const { streamLoadStats } = handlers as ServiceHandlers<typeof LoadReportingService>;
  const first = create(LoadStatsRequestSchema, { node: { id: "x".repeat(1_000_000), cluster: "edge" } });

  const responses = streamLoadStats(Readable.from([first]), CONTEXT)[Symbol.asyncIterator]();

  await assert.rejects(responses.next(), { code: "INVALID_ARGUMENT" });
});

test("an Envoy that requests an unknown load balancer is refused", async (t) => {
  const { envoys, states } = startOnLeader(t);

  await assert.rejects(nack(envoys, "e1", { why: "", isOver: () => true }), {
    code: "NOT_FOUND",
    message: /No load balancer "edge" with type: envoy/,
  });

  assert.deepEqual(states(), []);
});

for (const fault of ["has no leader", "applies no entries"])
  test(`a coordinator that ${fault} sends its Envoys to another, but not after a short gap`, async (t) => {
    const { envoys, replica, clock, log } = startOnLeader(t);
    replica.setBalancers([{ name: "edge", clusters: [], deliver: "ads" } as unknown as BalancerConfig]);
    const [healthy, faulty] = [
      { ...log },
      fault === "has no leader" ? { leaderId: null } : { commitIndex: 2 },
    ];
    const ended = assert.rejects(nack(envoys, "e1", { why: "", isOver: () => true }), {
      code: "UNREACHABLE",
    });
    await loadEncoder();
    await until(() => envoys.connected().length === 1, "the stream");

    Object.assign(log, faulty);
    await clock.advance(1_100);
    Object.assign(log, healthy);
    replica.installSnapshot();
    await clock.advance(5_000);
    assert.deepEqual(envoys.connected(), ["edge@e1"]);

    Object.assign(log, faulty, "commitIndex" in faulty && { commitIndex: 3 });
    await clock.advance(2_000);
    await ended;
  });

test("a starting Envoy first gets time to find a coordinator with a leader", async (t) => {
  const { envoys, replica, log } = startOnLeader(t);
  replica.setBalancers([{ name: "edge", clusters: [], deliver: "ads" } as unknown as BalancerConfig]);
  log.leaderId = null;

  await assert.rejects(nack(envoys, "e1", { why: "", isOver: () => true }), { code: "UNREACHABLE" });
});

const CONTEXT = {
  signal: new AbortController().signal,
  caller: "",
  identity: null,
  who: { ...ADMIN_GRANT, name: "", from: "" },
};

/** Simulates an Envoy that connects, rejects the first response and disconnects. */
async function nack(
  envoys: EnvoyService,
  id: string,
  { why, isOver }: { readonly why: string; readonly isOver: () => boolean },
): Promise<void> {
  const [{ handlers }] = envoys.services as readonly [BoundService];
  const { deltaAggregatedResources } = handlers as ServiceHandlers<typeof AggregatedDiscoveryService>;
  const toRequest = (request: MessageInitShape<typeof DeltaDiscoveryRequestSchema>) =>
    create(DeltaDiscoveryRequestSchema, { typeUrl: TYPE_URL_PREFIX + XDS_TYPES.clusters, ...request });
  let acknowledge: (nonce: string) => void = () => undefined;
  const answered = new Promise<string>((resolve) => (acknowledge = resolve));
  const requests = async function* () {
    yield toRequest({ node: { id, cluster: "edge" } });
    yield toRequest({ responseNonce: await answered, errorDetail: { message: why } });
    await until(isOver, "its refusal is committed");
  };
  for await (const { nonce = "" } of deltaAggregatedResources(requests(), CONTEXT)) acknowledge(nonce);
}

/** Starts the service on a leader, with helpers to commit and read the states of Envoys. */
function startOnLeader(t: TestContext) {
  // Matches the timestamps of the fake replica's records.
  const clock = new VirtualClock({ wallStartMs: 0 });
  const replica = fakeReplica([], []);
  const log = { leaderId: "c1" as string | null, commitIndex: 0 };
  const envoys = new EnvoyService({
    replica,
    clock,
    logger: silentLogger,
    log: {
      leadership: () => ({ leaderId: log.leaderId, term: 1, isLeader: true }),
      status: () => log,
    },
  });
  t.after(() => envoys.close());
  const record = async (target: string, generation: string, error: string): Promise<void> => {
    const delivery = {
      balancer: "edge",
      target,
      wantedGeneration: generation,
      appliedGeneration: generation,
    };
    await replica.propose({ type: "recordDelivery", delivery: { ...delivery, error } }, "leader");
  };
  const states = (): readonly string[] =>
    envoys.statuses("edge").map(({ target, state }) => `${target} ${state}`);
  return { log, clock, envoys, record, replica, states };
}
