import assert from "node:assert/strict";
import { test } from "node:test";

import { ConnectionError } from "../../redis/resp/connection-error.js";
import { ReplyError } from "../../redis/resp/reply-reader.js";
import { aStatus } from "../../test/support/failover-views.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { LocalRedis } from "./local-redis.js";
import type { FencingMemory } from "./memory.js";

const FENCED = aStatus({ role: "fenced", isWritableReplica: true });
const PRIMARY = aStatus({ role: "primary" });

test("a writable replica cannot be fenced if CONFIG SET is denied, and no setting is restored later", async () => {
  const { redis, settings } = await writableReplica(new ReplyError("NOPERM this user has no permissions"));

  await redis.reconcileReadOnly(FENCED, true);
  await redis.reconcileReadOnly(FENCED, true);
  await redis.reconcileReadOnly(PRIMARY, false);

  assert.equal(redis.canFence, false);
  assert.deepEqual(settings, ["replica-read-only yes"]);
});

test("replica-read-only is restored even if the reply to its override was lost", async () => {
  const { redis, settings } = await writableReplica(
    new ConnectionError("closed", "the server closed the connection"),
  );

  await redis.reconcileReadOnly(FENCED, true);
  await redis.reconcileReadOnly(PRIMARY, false);

  assert.equal(redis.canFence, true);
  assert.deepEqual(settings, ["replica-read-only yes", "replica-read-only no"]);
});

/** A server whose first CONFIG SET fails with `error`. */
async function writableReplica(error: Error) {
  const clock = new VirtualClock();
  const settings: string[] = [];
  let memory: FencingMemory = { runId: "run" };
  const redis = new LocalRedis({
    addr: "a:1",
    checks: [],
    clock,
    onLoss: () => undefined,
    findProcess: () => null,
    memory: {
      read: () => memory,
      update: (change) => void (memory = { ...memory, ...change }),
      savedTermsId: () => "",
    },
    connect: () => ({
      isOpen: true,
      isEnded: false,
      password: undefined,
      open: async () => undefined,
      destroy: () => undefined,
      send: async (name, [subcommand, ...args]) => {
        if (name === "INFO") return "role:master\r\nrun_id:run";
        if (name !== "CONFIG" || subcommand !== "SET") return "OK";
        settings.push(args.join(" "));
        if (settings.length === 1) throw error;
        return "OK";
      },
    }),
  });
  await redis.status();
  await clock.settle();
  return { redis, settings };
}
