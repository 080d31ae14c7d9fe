import assert from "node:assert/strict";
import { test } from "node:test";
import { ConnectionError } from "../../redis/resp/connection-error.js";
import type { RedisLine } from "../../redis/resp/connection.js";
import { nextTurn } from "../../common/next-turn.js";
import { FollowedPrimary } from "./followed-primary.js";

/** A server by the run that it tells; or why it cannot be reached. */
type Server = string | ConnectionError;

const REFUSED = new ConnectionError("socket", "refused", { code: "ECONNREFUSED" });
const HUNG_UP = new ConnectionError("closed", "the service closed the connection");
const CUT_OFF = new ConnectionError("socket", "no route", { code: "EHOSTUNREACH" });

function watched(first: Server) {
  let server = first;
  let hangUp = (): void => undefined;
  const ends: string[] = [];
  const connect = (_addr: string, onLoss: () => void): RedisLine => {
    const line = {
      ...{ isOpen: false, isEnded: false, password: undefined },
      open: async () => {
        if (typeof server !== "string") throw server;
      },
      send: async () => `run_id:${String(server)}\r\n`,
      destroy: () => void (line.isEnded = true),
    };
    hangUp = () => {
      line.isEnded = true;
      onLoss();
    };
    return line;
  };
  const primary = new FollowedPrimary(connect, (addr) => ends.push(addr));
  return {
    ends,
    look: async (addr: string | null) => {
      primary.watch(addr);
      await nextTurn();
    },
    becomes: async (next: Server) => {
      server = next;
      hangUp();
      await nextTurn();
    },
  };
}

test("a primary has ended when nobody listens there or another start of it does, and that is told until somebody acts", async () => {
  for (const end of ["second", REFUSED, HUNG_UP]) {
    const { ends, look, becomes } = watched("first");
    await look("a:1");

    await becomes(end);
    assert.deepEqual(ends, ["a:1"]);
    await look("a:1");
    assert.deepEqual(ends, ["a:1", "a:1"]);

    await look(null);
    await look(null);
    assert.equal(ends.length, 2);
  }
});

test("a primary has not ended when it hangs up on its clients or is cut off, nor one that was never there", async () => {
  const known = watched("first");
  await known.look("a:1");
  for (const server of ["first", CUT_OFF]) await known.becomes(server);
  await known.look("a:1");
  const unknown = watched(REFUSED);
  await unknown.look("a:1");
  await unknown.look("a:1");

  assert.deepEqual([...known.ends, ...unknown.ends], []);
});
