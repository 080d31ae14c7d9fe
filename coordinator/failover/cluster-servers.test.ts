import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { test } from "node:test";

import { systemClock } from "../../common/clock.js";
import { nodeRecord } from "../../test/support/fake-replica.js";
import type { NodeRecord, StateView } from "../state/model.js";
import type { Told } from "./choose.js";
import { ClusterServers } from "./cluster-servers.js";
import type { Leases } from "./leases.js";

const PROMOTED_MS = 1_000_000;

/** What is told of the chosen primary, which says nothing. */
async function askSilent(record: Partial<NodeRecord>): Promise<Told> {
  const server = createServer((socket) => socket.on("error", () => undefined).resume()).listen(
    0,
    "127.0.0.1",
  );
  await once(server, "listening");
  const addr = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const state = {
    nodes: new Map([[`cache/${addr}`, nodeRecord("cache", addr, record)]]),
    agents: new Map(),
    failovers: new Map([["1", { cluster: "cache", to: addr, end: { atMs: PROMOTED_MS, isDone: true } }]]),
    config: { value: { clusters: { cache: { type: "redis", failover: "auto", checks: [] } } } },
  } as unknown as StateView;
  const leases = { settled: () => undefined } as unknown as Leases;
  const servers = new ClusterServers({ replica: { state }, leases, clock: systemClock });
  try {
    const [told] = await servers.exclusively("cache", (each) => servers.ask("cache", each));
    return told ?? assert.fail();
  } finally {
    server.close();
  }
}

test("a primary is not given up for what the checks said of it before its promotion", async () => {
  const [failed, again, first, unseen] = await Promise.all([
    askSilent({ role: "primary", state: "down", sinceMs: PROMOTED_MS + 1 }),
    askSilent({ role: "primary", state: "down", sinceMs: PROMOTED_MS - 1 }),
    askSilent({ role: null, state: "down", sinceMs: PROMOTED_MS + 1 }),
    askSilent({ role: "replica", state: "healthy" }),
  ]);

  assert.match(failed.problem, /within 100 ms/);
  assert.match(again.problem, /within 2000 ms/);
  assert.match(first.problem, /within 2000 ms/);
  assert.deepEqual([failed.mayLead, unseen.mayLead], [false, true]);
});
