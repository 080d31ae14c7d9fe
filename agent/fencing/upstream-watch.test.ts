import assert from "node:assert/strict";
import { test } from "node:test";
import { nextTurn } from "../../common/async/next-turn.js";
import { ConnectionError } from "../../redis/resp/connection-error.js";
import { aStatus } from "../../test/support/failover-views.js";
import type { FencingMemory } from "./memory.js";
import { UpstreamWatch } from "./upstream-watch.js";

/** A primary's run ID, which is also its replication ID, or the error from connecting to it. */
type Primary = string | ConnectionError;

const REFUSED = new ConnectionError("socket", "refused", { code: "ECONNREFUSED" });
const HUNG_UP = new ConnectionError("closed", "the server closed the connection");
const UNREACHABLE = new ConnectionError("socket", "no route", { code: "EHOSTUNREACH" });

function startWatch(first: Primary, memory: FencingMemory = { runId: "" }) {
  let primary = first;
  let hangUp = (): void => undefined;
  const unsafe: string[] = [];
  const watch = new UpstreamWatch({
    memory: { read: () => memory, update: (change) => void (memory = { ...memory, ...change }) },
    onUnsafe: (addr) => unsafe.push(addr),
    connect: (addr, onLoss) => {
      hangUp = onLoss;
      const status = async () => {
        if (typeof primary !== "string") throw primary;
        return aStatus({ runId: primary, replicationId: primary });
      };
      return { addr, status, close: () => undefined };
    },
  });
  return {
    unsafe,
    check: async (source: string, replicationId = "first") => {
      watch.follow({ source, replicationId });
      await nextTurn();
    },
    becomes: async (next: Primary) => {
      primary = next;
      hangUp();
      await nextTurn();
    },
  };
}

test("a primary that exits or restarts is reported until the replica is detached", async () => {
  for (const end of ["second", REFUSED, HUNG_UP]) {
    const { unsafe, check, becomes } = startWatch("first");
    await check("a:1");

    await becomes(end);
    assert.deepEqual(unsafe, ["a:1"]);
    await check("a:1");
    assert.deepEqual(unsafe, ["a:1", "a:1"]);

    await check("");
    await check("");
    assert.equal(unsafe.length, 2);
  }
});

test("a primary that only closes connections, is unreachable, or was never seen is not reported", async () => {
  const known = startWatch("first");
  await known.check("a:1");
  for (const primary of ["first", UNREACHABLE]) await known.becomes(primary);
  await known.check("a:1");
  const unknown = startWatch(REFUSED);
  await unknown.check("a:1");
  await unknown.check("a:1");

  assert.deepEqual([...known.unsafe, ...unknown.unsafe], []);
});

test("a restart that happened while the agent was down is reported, unless the replica has synced since", async () => {
  const memory = { runId: "", upstream: { addr: "a:1", runId: "first" } };
  const [stale, synced] = [startWatch("second", memory), startWatch("second", memory)];

  await stale.check("a:1", "first");
  await synced.check("a:1", "second");

  assert.deepEqual([stale.unsafe, synced.unsafe], [["a:1"], []]);
});
