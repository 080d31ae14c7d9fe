import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { PassThrough, addAbortSignal } from "node:stream";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { create } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { AGENT_MODULES } from "../bin/src/agent-modules.js";
import { untilAborted } from "../common/async/any-signal.js";
import { parseConfigText } from "../common/config/load.js";
import { requestPreStop } from "../modules/redis/pre-stop/command.js";
import { ConnectResponseSchema } from "../proto/gen/clusterduck/v1/agent_pb.js";
import { temporaryFolder } from "../test/support/at-end.js";
import { startAgent } from "../test/support/fleet-harness.js";
import { freePort } from "../test/support/free-port.js";
import { until } from "../test/support/until.js";
import type { AgentModule } from "./module.js";
import { StateStore } from "./state-store.js";
import { readStatus } from "./status.js";
import type { AgentRequest } from "./stream/stream-session.js";

type Sent = NonNullable<AgentRequest["message"]>;

test("an agent that needs no module loads none, and still reports their default fields", async (t) => {
  const { agent, loaded, sent } = await connectAgent(t);

  assert.equal((await sent("hello")).value.runsBackups, true);
  assert.deepEqual((await sent("heartbeat")).value.discoveryUsage, {});
  assert.match(JSON.stringify(await readStatus(agent.config.stateDir)), /"fences":\[\]/);
  assert.deepEqual(loaded, []);
});

test("a reload that adds a docker source starts the containers module", async (t) => {
  const { agent, loaded, sent } = await connectAgent(t);
  const socket = join(agent.config.stateDir, "missing.sock");
  const { sources } = parseConfigText(
    `agent: {sources: [{type: docker, socket: ${socket}}]}`,
    "a.yaml",
    {},
  ).agent;

  assert.ok(agent.running.reconfigure({ ...agent.config, sources }));

  assert.match((await sent("declaration")).value.sourceProblems?.[0]?.message ?? "", /missing\.sock/);
  assert.deepEqual(loaded, ["containers"]);
});

test("an assignment starts fencing on the open stream, and the saved one starts it after a restart", async (t) => {
  const { agent, loaded, send, sent, requests } = await connectAgent(t);
  const node = { cluster: "cache", addr: `127.0.0.1:${await freePort()}` };

  send({
    case: "assignment",
    value: { isFull: true, revision: 1n, nodes: [{ node, clusterType: "redis", guard: {} }] },
  });

  assert.deepEqual((await sent("leaseRequest")).value.nodes?.[0]?.node, node);
  await until(
    () => requests.some((each) => each.case === "leaseRequest" && each.value.changes),
    "a renewal in the form that the welcome allows",
  );
  assert.deepEqual(loaded, ["redis"]);
  await agent.stop();
  const restarted = await connectAgent(t, { stateDir: agent.config.stateDir });
  assert.ok(restarted.agent.running.isRestartRisky());
  await restarted.sent("leaseRequest");
});

test("pool orders start the pools module, which reports in the heartbeat", async (t) => {
  const { loaded, send, requests } = await connectAgent(t);

  send({ case: "poolOrders", value: { index: 1n } });

  await until(() => requests.some((each) => each.case === "heartbeat" && each.value.poolWords), "the report");
  assert.deepEqual(loaded, ["pools"]);
});

test("pre-stop starts the Redis module", async (t) => {
  const { agent, loaded } = await connectAgent(t);

  await assert.rejects(requestPreStop(agent.config.stateDir, {}), { code: "NOT_FOUND" });

  assert.deepEqual(loaded, ["redis"]);
});

test("messages wait in order for a slow module, and the stream stays open until it has finished", async (t) => {
  const events: unknown[] = [];
  const [hasLoaded, hasFinished] = [new AbortController(), new AbortController()];
  const slow: AgentModule = {
    name: "slow",
    isNeeded: () => false,
    isNeededFor: (message) => message.case === "poolOrders",
    load: async () => {
      await untilAborted(hasLoaded.signal);
      return () => ({
        attach: () => ({ receive: (message) => void events.push(message.case) }),
        start: () => void events.push("start"),
        run: async () => void (await untilAborted(hasFinished.signal)),
      });
    },
  };
  const { agent, send, responses } = await connectAgent(t, { modules: [slow] });

  send({ case: "poolOrders", value: {} });
  send({ case: "acknowledgement", value: {} });
  await setImmediate();
  hasLoaded.abort();
  await setImmediate();
  const stopping = agent.stop();
  await setImmediate();
  const wasOpen = !responses.writableEnded;
  hasFinished.abort();
  await stopping;

  assert.deepEqual(events, ["welcome", "start", "poolOrders", "acknowledgement"]);
  assert.ok(wasOpen);
});

test("the stored data of modules that are not running survives a save", async (t) => {
  const stateDir = await temporaryFolder(t);
  const store = new StateStore(stateDir);
  const primary = { host: "127.0.0.1", port: 1, isDown: false };
  const clusters = [{ name: "cache", primary, replicas: [], epoch: 3, downAfterMs: 1_000 }];
  const primaries = { clusters, sentinels: [], quorum: 2 };
  await store.save({ ...(await store.load()), primaries });
  await store.saveServices({ position: { term: 1, index: 2 }, services: new Map(), indexes: new Map() });
  const services = await readFile(join(stateDir, "services.json"), "utf8");

  const { agent, loaded } = await connectAgent(t, { stateDir });
  await agent.stop();

  const saved = await store.load();
  assert.deepEqual([saved.clusterId, saved.primaries, saved.fences, loaded], ["tier", primaries, [], []]);
  assert.equal(await readFile(join(stateDir, "services.json"), "utf8"), services);
});

test("a partial backup is deleted even if no Redis server is assigned", async (t) => {
  const stateDir = await temporaryFolder(t);
  const partial = join(stateDir, "redis-backups/cache/1.partial");
  await mkdir(dirname(partial), { recursive: true });
  await writeFile(partial, "");

  await connectAgent(t, { stateDir });

  await until(() => !existsSync(partial), "the file is deleted");
});

/** Starts an agent, and plays a coordinator that has welcomed it. */
async function connectAgent(
  t: TestContext,
  { modules = AGENT_MODULES, ...config }: { modules?: readonly AgentModule[]; stateDir?: string } = {},
) {
  const loaded: string[] = [];
  const requests: Sent[] = [];
  const responses = new PassThrough({ objectMode: true });
  const send = (message: NonNullable<MessageInitShape<typeof ConnectResponseSchema>["message"]>) =>
    responses.write(create(ConnectResponseSchema, { message }));
  const sent = <Case extends string>(name: Case) =>
    until(() => requests.find((each) => each.case === name) ?? null, name) as Promise<
      Extract<Sent, { case: Case }>
    >;
  const record = async (outgoing: AsyncIterable<AgentRequest>): Promise<void> => {
    for await (const { message } of outgoing) if (message) requests.push(message);
    responses.end();
  };
  const agent = await startAgent(t, {
    coordinators: ["coordinator:1"],
    config,
    modules: modules.map((module) => ({
      ...module,
      load: () => {
        loaded.push(module.name);
        return module.load();
      },
    })),
    connect: (_address, outgoing, signal) => {
      void record(outgoing);
      return addAbortSignal(signal, responses);
    },
  });
  send({
    case: "welcome",
    value: {
      clusterId: "tier",
      heartbeatIntervalMs: 30_000,
      acceptsDeclarations: true,
      acceptsChanges: true,
    },
  });
  send({ case: "acknowledgement", value: {} });
  await sent("heartbeat");
  return { agent, loaded, requests, responses, send, sent };
}
