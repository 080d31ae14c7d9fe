import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { NamedLanes, Outbox } from "./outbox.js";

/** Consumes an outbox in the background. The returned function resolves to the messages since its last call. */
function consume(messages: AsyncIterable<string>): () => Promise<string[]> {
  const received: string[] = [];
  void (async () => {
    for await (const message of messages) received.push(message);
  })();
  return () => nextTurn().then(() => received.splice(0));
}

test("an earlier lane has priority, also over the rest of a lane that is being sent", async (t) => {
  const outbox = new Outbox<string>();
  const sendUrgent = outbox.addFlag(() => "urgent");
  const bulk = outbox.addKeyed((value: string) => value);
  const messages = outbox.messages(t.signal);
  bulk.set("a", "a");
  bulk.set("b", "b");

  const first = await messages.next();
  sendUrgent();

  assert.deepEqual([first.value, ...(await consume(messages)())], ["a", "urgent", "b"]);
});

test("a flag is coalesced, and its message is built when the consumer requests it", async (t) => {
  const outbox = new Outbox<string>();
  let state = "old";
  const send = outbox.addFlag(() => state);

  send();
  send();
  state = "new";
  const received = consume(outbox.messages(t.signal));

  assert.deepEqual(await received(), ["new"]);
  send();
  assert.deepEqual(await received(), ["new"]);
});

test("a flag that builds no message is cleared and does not block later lanes", async (t) => {
  const outbox = new Outbox<string>();
  const build = t.mock.fn(() => null);
  outbox.addFlag(build)();
  outbox.addFlag(() => "later")();

  assert.deepEqual(await consume(outbox.messages(t.signal))(), ["later"]);
  assert.equal(build.mock.callCount(), 1);
});

test("a newer value replaces the unsent value of its key and keeps its place", async (t) => {
  const outbox = new Outbox<string>();
  const lane = outbox.addKeyed((value: number) => `value ${value}`);

  lane.set("a", 1);
  lane.set("b", 2);
  lane.set("a", 3);

  assert.deepEqual([...lane.unsent.values()], [3, 2]);
  assert.deepEqual(await consume(outbox.messages(t.signal))(), ["value 3", "value 2"]);
  assert.equal(lane.unsent.size, 0);
});

test("content that the caller stores is sent when the caller announces it, or after another message", async (t) => {
  const outbox = new Outbox<string>();
  const queue: string[] = [];
  const sendHeartbeat = outbox.addFlag(() => "heartbeat");
  const flush = outbox.addLane(() => queue.shift() ?? null);
  const received = consume(outbox.messages(t.signal));
  await received();

  queue.push("a", "b");
  assert.deepEqual(await received(), []);
  flush();
  assert.deepEqual(await received(), ["a", "b"]);
  queue.push("c");
  sendHeartbeat();
  assert.deepEqual(await received(), ["heartbeat", "c"]);
});

test("a paused outbox sends only the handshake until it is resumed", async (t) => {
  const outbox = new Outbox<string>({ isPaused: true });
  outbox.addFlag(() => "update")();

  const received = consume(outbox.messages(t.signal, () => "hello"));

  assert.deepEqual(await received(), ["hello"]);
  outbox.isPaused = false;
  assert.deepEqual(await received(), ["update"]);
});

test("an abort ends a waiting consumer, and due messages are not sent", async () => {
  const outbox = new Outbox<string>();
  const send = outbox.addFlag(() => "update");
  const controller = new AbortController();
  const next = outbox.messages(controller.signal).next();

  send();
  controller.abort();

  assert.equal((await next).done, true);
});

test("a lane that becomes due while a later lane is built is sent", async (t) => {
  const outbox = new Outbox<string>();
  const sendUrgent = outbox.addFlag(() => "urgent");
  const sendNothing = outbox.addFlag(() => {
    sendUrgent();
    return null;
  });

  sendNothing();

  assert.deepEqual(await consume(outbox.messages(t.signal))(), ["urgent"]);
});

test("named lanes send in the order of their table, whenever they were added", async () => {
  const outbox = new Outbox<string>();
  const lanes = new NamedLanes(outbox, ["lease", "bundle", "heartbeat"]);
  for (const name of ["unlisted", "heartbeat", "lease", "bundle"]) lanes.addFlag(name, () => name)();
  outbox.end();

  const sent: string[] = [];
  for await (const message of outbox.messages(new AbortController().signal)) sent.push(message);

  assert.deepEqual(sent, ["lease", "bundle", "heartbeat", "unlisted"]);
});
