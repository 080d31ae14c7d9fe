/** An agent keeps working when a newer coordinator or agent uses a type or field that it does not know. */
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { PassThrough, addAbortSignal } from "node:stream";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { create } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { createHealthCheck } from "./checks/registry.js";
import { createSchedule } from "./checks/schedule/scheduler.js";
import { silentLogger } from "../common/logging/logger.js";
import type { ApplyOutcome } from "../common/model/delivery.js";
import { VirtualClock } from "../test/support/virtual-clock.js";
import { decodeScheduledNode } from "../common/wire/assignment.js";
import {
  ApplySchema,
  AssignedNodeSchema,
  ConnectResponseSchema,
} from "../proto/gen/clusterduck/v1/agent_pb.js";
import { temporaryFolder } from "../test/support/at-end.js";
import { startAgent } from "../test/support/fleet-harness.js";
import type { HarnessAgent } from "../test/support/fleet-harness.js";
import { until } from "../test/support/until.js";
import { BundleDispatcher } from "./proxies/bundle-dispatcher.js";
import { StateStore } from "./state-store.js";

const CHECK = { everyMs: 1_000, timeoutMs: 1_000, fall: 1, rise: 1 };
const NODES = [
  {
    node: { cluster: "db", addr: "127.0.0.1:5432" },
    clusterType: "postgres",
    checks: [{ ...CHECK, id: "sql", type: "sql", options: { query: "SELECT 1" } }],
  },
  {
    node: { cluster: "vm", addr: "vsock://3" },
    clusterType: "tcp",
    checks: [{ ...CHECK, id: "tcp", type: "tcp" }],
  },
];

test("an agent restarts with an assignment that has unknown check and cluster types", async (t) => {
  const stateDir = await temporaryFolder(t);
  const first = await startWith(t, stateDir, {
    message: { case: "assignment", value: { isFull: true, revision: 1n, nodes: NODES } },
  });
  const assigned = await until(
    () => first.schedule.assigned.length > 0 && first.schedule.assigned,
    "the assignment",
  );
  await first.stop();

  const second = await startWith(t, stateDir);

  assert.deepEqual(second.schedule.assigned, assigned);
  await second.stop();
});

test("a check with an unknown type or address is inconclusive and reports why", async (t) => {
  const clock = new VirtualClock();
  const schedule = createSchedule({
    clock,
    random: () => 0.5,
    createCheck: createHealthCheck,
    execChecks: {},
    onReports: () => undefined,
  });
  t.after(() => schedule.close());

  schedule.assign(NODES.map((node) => decodeScheduledNode(create(AssignedNodeSchema, node))));
  await clock.advance(2_000);

  const [sql, tcp] = schedule.latest().map(({ observation }) => JSON.stringify(observation));
  assert.match(sql ?? "", /"inconclusive".*does not support type \\"sql\\". Upgrade/);
  assert.match(tcp ?? "", /"inconclusive".*Invalid address \\"vsock:/);
});

test("a bundle with an unknown type of load balancer or file is refused without an error for the stream", (t) => {
  const outcomes: ApplyOutcome[] = [];
  const dispatcher = new BundleDispatcher({
    proxies: new Map(),
    onOutcome: (outcome) => outcomes.push(outcome),
    logger: silentLogger,
    clock: new VirtualClock(),
    signal: t.signal,
  });
  const header = { balancer: "edge", generation: "g1", fencingTerm: 2n, fencingIndex: 7n };

  dispatcher.receive(create(ApplySchema, { ...header, kind: "caddy" }));
  dispatcher.receive(create(ApplySchema, { ...header, kind: "haproxy", files: [{ role: "map" }] }));

  const refusal = ["refused", "g1", { term: 2, index: 7 }];
  assert.deepEqual(
    outcomes.map(({ method, wantedGeneration, fencing }) => [method, wantedGeneration, fencing]),
    [refusal, refusal],
  );
  assert.match(outcomes[0]?.error ?? "", /kind "caddy".*upgrade this agent/);
  assert.match(outcomes[1]?.error ?? "", /role "map".*upgrade this agent/);
});

test("unknown fields in an agent's state are ignored, and a newer format is refused and left unchanged", async (t) => {
  const stateDir = await temporaryFolder(t);
  const file = join(stateDir, "assignment.json");
  const stored = {
    version: 1,
    clusterId: "tier",
    nodes: [{ ...NODES[0], epoch: 1, priority: 2 }],
    quotas: {},
  };
  await writeFile(file, JSON.stringify(stored));
  assert.deepEqual((await new StateStore(stateDir).load()).nodes, [{ ...NODES[0], epoch: 1 }]);

  await writeFile(file, '{"version":2}');

  await assert.rejects(new StateStore(stateDir).load(), {
    code: "VERSION_UNSUPPORTED",
    message: /has format 2/,
  });
  assert.equal(await readFile(file, "utf8"), '{"version":2}');
});

/** Starts an agent whose coordinator sends these messages. */
async function startWith(
  t: TestContext,
  stateDir: string,
  ...responses: readonly MessageInitShape<typeof ConnectResponseSchema>[]
): Promise<HarnessAgent> {
  const stream = new PassThrough({ objectMode: true });
  for (const response of responses) stream.write(create(ConnectResponseSchema, response));
  const agent = await startAgent(t, {
    coordinators: ["127.0.0.1:7400"],
    config: { stateDir },
    connect: (_address, _requests, signal) => addAbortSignal(signal, stream),
  });
  const stop = async (): Promise<void> => {
    const stopped = agent.stop();
    stream.end();
    await stopped;
  };
  return { ...agent, stop };
}
