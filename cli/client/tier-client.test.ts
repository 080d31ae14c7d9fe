import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import { ClusterduckError } from "../../common/errors.js";
import { createGrpcServer } from "../../common/grpc/server.js";
import { bindService } from "../../common/grpc/service.js";
import type { ServiceHandlers } from "../../common/grpc/service.js";
import { silentLogger } from "../../common/logging/logger.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { longTest } from "../../test/support/effort.js";
import { startFakeServer } from "../../test/support/fake-server.js";
import { createTierClient } from "./tier-client.js";
import { runDuckctl } from "../../test/support/duckctl.js";
import { freePort } from "../../test/support/free-port.js";

type Handlers = ServiceHandlers<typeof ControlService>;

const LISTS: Partial<Handlers> = {
  listClusters: async () => ({ clusters: [{ name: "web", type: "tcp" }] }),
  listNodes: async () => ({}),
  listTriggers: async () => ({}),
  listChecks: async () => ({}),
  listAgents: async () => ({}),
};

/** Starts a fake coordinator with the given handlers. */
async function start(t: TestContext, handlers: Partial<Handlers>): Promise<string> {
  const refuse = async () => {
    throw new ClusterduckError("INVALID_ARGUMENT", "Not part of this test");
  };
  const all = Object.fromEntries(ControlService.methods.map(({ localName }) => [localName, refuse]));
  const service = bindService(ControlService, { ...all, ...handlers } as Handlers);
  const listen = { host: "127.0.0.1", port: 0 };
  const server = await createGrpcServer({ listen, logger: silentLogger, services: [service] });
  t.after(() => server.close(0));
  return server.address;
}

/** Simulates a hung process: the kernel accepts connections, but nothing responds. */
async function startHung(t: TestContext): Promise<string> {
  const server = await startFakeServer(() => undefined);
  t.after(() => server.stop());
  return server.addr;
}

async function closedPort(): Promise<string> {
  return `127.0.0.1:${await freePort()}`;
}

test("concurrent calls each move on from a hung server to the next", async (t) => {
  const servers = [await startHung(t), await start(t, LISTS), await closedPort()];

  // A call that waited for its timeout would never finish.
  const { code, out, err } = await runDuckctl([
    "-s",
    servers.join(","),
    "--timeout",
    "24h",
    "ls",
    "clusters",
  ]);

  assert.equal(code, 0, err);
  assert.match(out, /web/);
});

longTest("the error lists each server with its own failure", async (t) => {
  const [stopped, closed] = [await startHung(t), await closedPort()];

  const { code, err } = await runDuckctl(["-s", `${stopped},${closed}`, "ls"]);

  assert.equal(code, 4);
  assert.match(err, new RegExp(`${stopped}: the host does not respond; ${closed}: connection refused`));
});

longTest("the client waits for a slow no-leader response if the other servers are down", async (t) => {
  const slow = await start(t, {
    listNodes: async () => {
      await delay(3_500);
      throw new ClusterduckError("UNREACHABLE", "No leader in term 3", { hint: "Start those" });
    },
  });

  const { code, err } = await runDuckctl(["-s", `${slow},${await closedPort()}`, "nodes", "list"]);

  assert.equal(code, 4);
  assert.match(err, /No leader in term 3\n {2}try: Start those/);
});

test("mutations and queries skip a coordinator without a leader, and stay with the one that responds", async (t) => {
  let calls = 0;
  const leaderless = async () => {
    calls++;
    throw new ClusterduckError("UNREACHABLE", "No leader in term 3", { hint: "Start those" });
  };
  const servers = [
    await start(t, { addNode: leaderless, listNodes: leaderless }),
    await start(t, {
      listNodes: LISTS.listNodes as Handlers["listNodes"],
      addNode: async () => ({ index: 7n }),
      listCoordinators: async () => ({ leaderId: "c2", featureLevel: 0 }),
    }),
  ];
  const client = createTierClient({ servers, tls: null }, { isStale: false });
  t.after(() => client.close());
  const node = { cluster: "web", addr: "10.0.0.1:80" };

  assert.equal((await client.control.addNode({ node }, { timeoutMs: 5_000 })).index, 7n);
  await client.control.listNodes({}, { timeoutMs: 5_000 });

  assert.equal(calls, 1);
});

test("a partitioned coordinator's response is not final while the others are slow or electing a leader", async (t) => {
  const partitioned = await start(t, {
    getStatus: async () => ({ coordinatorId: "c1", leaderId: "" }),
    listCoordinators: async () => ({ coordinators: [{ state: "answers" }, {}, {}] }),
    addNode: async () => {
      throw new ClusterduckError("UNREACHABLE", "No leader in term 3", { hint: "Start those" });
    },
  });
  const clientWith = async (handlers: Partial<Handlers>) => {
    const other = await start(t, { addNode: async () => ({ index: 7n }), ...handlers });
    const client = createTierClient({ servers: [partitioned, other], tls: null }, { isStale: false });
    t.after(() => client.close());
    return client.control;
  };
  const far = await clientWith({ getStatus: () => delay(400, { coordinatorId: "c2", leaderId: "c2" }) });
  let polls = 0;
  const electing = await clientWith({
    getStatus: async () => ({ coordinatorId: "c2", leaderId: "" }),
    listCoordinators: async () => ({
      coordinators: [{}, { state: "answers" }, { state: "answers" }],
      leaderId: ++polls > 2 ? "c3" : "",
    }),
  });
  const [node, call] = [{ cluster: "web", addr: "10.0.0.1:80" }, { timeoutMs: 30_000 }];

  assert.equal((await far.getStatus({}, call)).leaderId, "c2");
  assert.equal((await electing.addNode({ node }, call)).index, 7n);
});

test("without a leader, the client falls back to a stale read only if it has an onStaleRead callback", async (t) => {
  const server = await start(t, {
    getStatus: async () => ({ coordinatorId: "c1", leaderId: "" }),
    listNodes: async ({ isStale }) => {
      if (isStale) return { nodes: [] };
      throw new ClusterduckError("UNREACHABLE", "No leader in term 3", { hint: "Start those" });
    },
  });
  const listNodes = async (onStaleRead?: () => void) => {
    const client = createTierClient(
      { servers: [server], tls: null },
      { isStale: false, ...(onStaleRead && { onStaleRead }) },
    );
    t.after(() => client.close());
    return client.control.listNodes({}, { timeoutMs: 2_000 });
  };
  let staleReads = 0;

  assert.deepEqual((await listNodes(() => staleReads++)).nodes, []);
  await assert.rejects(listNodes(), /No leader/);

  assert.equal(staleReads, 1);
});

test("a mutation that times out is reported as outcome unknown if it was sent, and as a timeout otherwise", async (t) => {
  const mute = await start(t, { addNode: () => new Promise<never>(() => undefined) });
  const add = (server: string) =>
    runDuckctl(["-s", server, "--timeout", "1s", "nodes", "add", "web", "10.0.0.1:80"]);

  const unknown = await add(mute);
  const unsent = await add(await startHung(t));

  assert.deepEqual([unknown.code, unsent.code], [4, 4]);
  assert.match(unknown.err, /No response from .* in time: the change may or may not have been applied/);
  assert.match(unsent.err, /No response from .* within 1s/);
});

test("a resync whose outcome is unknown is not sent to a second coordinator", async (t) => {
  let calls = 0;
  const handlers: Partial<Handlers> = {
    getStatus: async () => ({ leaderId: "c1" }),
    resyncNode: async () => {
      calls++;
      throw new ClusterduckError("STOPPING", "The coordinator is stopping");
    },
  };
  const servers = [await start(t, handlers), await start(t, handlers)];
  const client = createTierClient({ servers, tls: null }, { isStale: false });
  t.after(() => client.close());
  const node = { cluster: "cache", addr: "10.0.0.1:6379" };

  const error = await client.control.resyncNode({ node }, { timeoutMs: 30_000 }).catch((thrown) => thrown);

  assert.equal(calls, 1);
  assert.equal(error.code, "OUTCOME_UNKNOWN");
});
