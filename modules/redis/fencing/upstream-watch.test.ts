import assert from "node:assert/strict";
import { test } from "node:test";
import { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { aStatus } from "../../../test/support/failover-views.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { UpstreamWatch } from "./upstream-watch.js";
import type { FencingMemory } from "../../../agent/state-store.js";

/** A primary's run ID, which is also its replication ID, or the error from connecting to it. */
type Primary = string | ConnectionError;

const REFUSED = new ConnectionError("socket", "refused", { code: "ECONNREFUSED" });
const HUNG_UP = new ConnectionError("closed", "the server closed the connection");
const UNREACHABLE = new ConnectionError("socket", "no route", { code: "EHOSTUNREACH" });
const STALLED = new ConnectionError("socket", "no response");

function startWatch(memory: FencingMemory = { runId: "" }, primaryData: Partial<ServerStatus> = {}) {
  const clock = new VirtualClock();
  let primary: Primary = "";
  const replica = { role: "replica", source: "a:1", isLinkUp: true, replicationId: "first" };
  const watch = new UpstreamWatch({
    clock,
    beat: { beatsPerPollMax: 3 },
    memory: { read: () => memory, update: (change) => void (memory = { ...memory, ...change }) },
    detach: async (_addr, { keepsLink }) => {
      if (keepsLink && replica.isLinkUp) return false;
      Object.assign(replica, { role: "fenced", source: "", isLinkUp: false });
      return true;
    },
    onReturn: (source) => void Object.assign(replica, { role: "replica", source }),
    connect: (addr) => ({
      addr,
      get isAccepted() {
        return primary !== REFUSED && primary !== UNREACHABLE;
      },
      status: async () => {
        if (typeof primary !== "string") throw primary;
        return aStatus({ role: "primary", runId: primary, replicationId: primary, ...primaryData });
      },
      sample: async () => null,
      close: () => undefined,
    }),
  });
  /** Resolves to the replica's role after the primary has been like this for a while. */
  const after = async (next: Primary, durationMs = 250) => {
    primary = next;
    for (let atMs = 0; atMs < durationMs; atMs += 250) {
      watch.follow(aStatus(replica));
      await clock.advance(250);
    }
    return replica.role;
  };
  return { replica, after, watch };
}

test("a replica is detached from a primary that exits or restarts", async () => {
  for (const end of ["second", REFUSED, HUNG_UP]) {
    const { replica, after } = startWatch();
    await after("first");
    replica.isLinkUp = false;

    assert.equal(await after(end), "fenced");
  }
});

test("a replica with a working link stays with a primary that is stalled, or refuses or closes connections", async () => {
  for (const trouble of [STALLED, REFUSED, HUNG_UP]) {
    const { after } = startWatch();
    await after("first");

    assert.equal(await after(trouble, 60_000), "replica");
  }
});

test("a replica is not detached from a primary that its agent has never seen", async () => {
  const { replica, after } = startWatch();
  replica.isLinkUp = false;

  assert.equal(await after(REFUSED, 10_000), "replica");
});

test("a replica is detached from a silent host after ten seconds, or as soon as that host has rebooted", async () => {
  for (const [next, durationMs] of [
    [UNREACHABLE, 1_500],
    [REFUSED, 250],
    ["second", 250],
  ] as const) {
    const { after } = startWatch();
    await after("first");

    assert.equal(await after(UNREACHABLE, 9_000), "replica");
    assert.equal(await after(next, durationMs), "fenced");
  }
});

test("a replica stays with a silent host for as long as the leader hears from its process", async () => {
  for (const [runId, role] of [
    ["first", "replica"],
    ["second", "fenced"],
  ]) {
    const { after, watch, replica } = startWatch();
    await after("first");

    for (let second = 0; second < 30; second++) {
      watch.onLiving(new Set([runId]));
      await after(UNREACHABLE, 1_000);
    }

    assert.equal(replica.role, role);
  }
});

test("a detached replica may return only to the same process", async () => {
  for (const [next, role] of [
    ["first", "replica"],
    ["second", "fenced"],
  ]) {
    const { after } = startWatch();
    await after("first");
    assert.equal(await after(UNREACHABLE, 11_000), "fenced");

    assert.equal(await after(next, 1_000), role);
  }
});

test("a detached replica does not return to a process that has lost some of the replica's data", async () => {
  for (const lost of [{ offset: 1 }, { keys: 0, hasBacklog: false }]) {
    const { after } = startWatch(undefined, lost);
    await after("first");
    await after(UNREACHABLE, 11_000);

    assert.equal(await after("first", 1_000), "fenced");
  }
});

test("a restart that happened while the agent was down is noticed, unless the replica has synced since", async () => {
  const memory = { runId: "", upstream: { addr: "a:1", runId: "first" } };
  const [stale, synced] = [startWatch(memory), startWatch(memory)];
  synced.replica.replicationId = "second";

  assert.deepEqual([await stale.after("second"), await synced.after("second")], ["fenced", "replica"]);
});

test("a detached replica that restarts is detached again from an unknown process, but one that the leader attached is not", async () => {
  for (const [runId, role] of [
    ["restarted", "fenced"],
    ["run", "replica"],
  ]) {
    const { replica, after } = startWatch();
    await after("first");
    await after(UNREACHABLE, 11_000);

    Object.assign(replica, { runId, role: "replica", source: "a:1" });

    assert.equal(await after("second", 500), role);
  }
});
