import assert from "node:assert/strict";
import { test } from "node:test";

import { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { aStatus } from "../../../test/support/failover-views.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { LocalRedis } from "./local-redis.js";
import type { FencingMemory } from "../../../agent/state-store.js";

const FENCED = aStatus({ role: "fenced", isWritableReplica: true });
const PRIMARY = aStatus({ role: "primary" });

test("a writable replica cannot be fenced if CONFIG SET is denied, and no setting is restored later", async () => {
  const { redis, settings } = await writableReplica(new ReplyError("NOPERM this user has no permissions"));

  await redis.reconcileReadOnly(FENCED, true);
  await redis.reconcileReadOnly(FENCED, true);
  await redis.reconcileReadOnly(PRIMARY, false);

  assert.match(redis.obstacle?.message ?? "", /denies CONFIG SET/);
  assert.deepEqual(settings, ["replica-read-only yes"]);
});

test("replica-read-only is restored even if the reply to its override was lost", async () => {
  const { redis, settings } = await writableReplica(
    new ConnectionError("closed", "the server closed the connection"),
  );

  await redis.reconcileReadOnly(FENCED, true);
  await redis.reconcileReadOnly(PRIMARY, false);

  assert.equal(redis.obstacle, null);
  assert.deepEqual(settings, ["replica-read-only yes", "replica-read-only no"]);
});

test("an agent that has stalled does not change a server that was promoted meanwhile", async () => {
  const isReplica = ({ role }: ServerStatus) => role !== "primary";
  for (const change of [
    (redis: LocalRedis) => redis.detachIf(isReplica),
    (redis: LocalRedis) => redis.attachIf("b:1", isReplica),
  ])
    for (const isPromoted of [true, false]) {
      const server = { role: "slave", stallMs: 0, changes: 0 };
      const { redis, clock } = await connected(async (name, [, port], time) => {
        if (name === "REPLICAOF" && port !== "none") server.changes++;
        if (name !== "INFO") return "OK";
        const reply = `role:${server.role}\r\nrun_id:run\r\nmaster_host:b\r\nmaster_port:1`;
        if (server.stallMs > 0) await time.sleep(server.stallMs);
        return reply;
      });
      server.stallMs = 1_500;

      const isChanged = change(redis);
      await clock.advance(1_200);
      if (isPromoted) server.role = "master";
      await clock.advance(5_000);

      assert.deepEqual([await isChanged, server.changes], [!isPromoted, Number(!isPromoted)]);
    }
});

test("an exit is reported while the next connection hangs, unless the agent has reached another process", async () => {
  const denied = new ReplyError("WRONGPASS invalid username-password pair");
  const closed = new ConnectionError("closed", "the server closed the connection");
  for (const [events, expected] of [
    [["exit"], "gone"],
    [[denied, "exit"], "gone"],
    [[closed, "exit"], "gone"],
    [[denied], "stuck"],
    [["exit", denied], "stuck"],
    [[closed, "exit", "accept"], "stuck"],
  ]) {
    let [hasExited, reply] = [false, Promise.resolve("role:master\r\nrun_id:run")];
    const process = { activity: () => "stuck", hasExited: () => hasExited };
    const { redis, clock, socket } = await connected(() => reply, process);
    for (const event of events)
      if (event === "exit") hasExited = true;
      else if (event === "accept") socket.peer = "local";
      else if (event instanceof Error) {
        reply = Promise.reject(event);
        await assert.rejects(redis.status());
      }

    reply = new Promise(() => undefined);
    void redis.status();
    await clock.advance(1_000);

    assert.equal(redis.liveness().activity, expected, events.join());
  }
});

test("an agent that cannot connect cannot fence, unlike one whose server is stalled", async () => {
  const failure = (code) => new ConnectionError("socket", code, { code });
  for (const { error, peer = null, isUnable = false } of [
    { error: new Error("Cannot read password_file"), isUnable: true },
    { error: failure("SELF_SIGNED_CERT_IN_CHAIN"), peer: "local", isUnable: true },
    { error: failure("ETIMEDOUT"), peer: "local" },
    { error: failure("ENOTFOUND"), isUnable: true },
    { error: failure("EHOSTUNREACH"), isUnable: true },
    { error: failure("EACCES"), isUnable: true },
    { error: new ReplyError("BUSY Redis is busy running a script"), peer: "local" },
  ]) {
    let reply = () => Promise.resolve("role:master\r\nrun_id:run");
    const { redis, clock, socket } = await connected(() => reply());
    socket.peer = peer;
    reply = () => Promise.reject(error);

    await assert.rejects(redis.status());
    await clock.advance(2_000);

    assert.equal(redis.obstacle !== null, isUnable, error.message);
  }
});

test("new settings do not close the connection before a fence has disconnected the clients", async () => {
  const sent = [];
  const { redis, clock, socket } = await connected(async (name, [first], time) => {
    if (name === "INFO") return "role:master\r\nrun_id:run";
    sent.push(`${name} ${first}`);
    if (name !== "CONFIG") await time.sleep(1_000);
    return "OK";
  });
  socket.destroy = () => void sent.push("closed");
  await clock.advance(5_000);

  void redis.reconfigure([]);
  void redis.fence(false);
  await clock.advance(10_000);

  assert.ok(sent.includes("CLIENT KILL"));
  assert.equal(sent.at(-1), "closed");
});

/** A server whose first CONFIG SET fails with `error`. */
async function writableReplica(error: Error) {
  const settings: string[] = [];
  const { redis } = await connected(async (name, [subcommand, ...args]) => {
    if (name === "INFO") return "role:master\r\nrun_id:run";
    if (name !== "CONFIG" || subcommand !== "SET") return "OK";
    settings.push(args.join(" "));
    if (settings.length === 1) throw error;
    return "OK";
  });
  return { redis, settings };
}

async function connected(
  respond: (name: string, args: readonly string[], clock: VirtualClock) => Promise<string>,
  process = null,
) {
  const clock = new VirtualClock();
  let memory: FencingMemory = { runId: "run" };
  const socket = {
    isOpen: true,
    isEnded: false,
    password: undefined,
    open: async () => undefined,
    destroy: () => undefined,
    send: (name, args) => respond(name, args, clock),
  };
  const redis = new LocalRedis({
    addr: "a:1",
    checks: [],
    clock,
    onLoss: () => undefined,
    findProcess: () => process,
    memory: {
      read: () => memory,
      update: (change) => void (memory = { ...memory, ...change }),
      savedTermsId: () => "",
      mayHaveSavedFence: () => false,
    },
    connect: () => socket,
  });
  await redis.status();
  await clock.settle();
  return { redis, clock, socket };
}
