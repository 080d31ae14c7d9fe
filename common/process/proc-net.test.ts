import assert from "node:assert/strict";
import { endianness } from "node:os";
import { test } from "node:test";
import { parseAddress } from "../model/address.js";
import { matchesListener, listenerMatchOf, parseTcpListeners, parseUnixListeners } from "./proc-net.js";
import { parseStat } from "./proc-pid.js";

const HEAD =
  "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n";
const LISTENING =
  "   0: 0100007F:18EB 00000000:0000 0A 00000000:00000000 00:00000000 00000000   105        0 4711 1 0000000000000000 100 0 0 10 0\n";
const CONNECTED =
  "   1: 0100007F:18EB 0100007F:9C40 01 00000000:00000000 00:00000000 00000000     0        0 4712 1 0000000000000000 20 4 30 10 -1\n";

test("parsing stops at the first socket that is not listening, and keeps an incomplete line for the next chunk", () => {
  assert.deepEqual(parseTcpListeners(HEAD + LISTENING + CONNECTED + LISTENING), {
    listeners: [{ local: "0100007F", port: 6379, inode: "4711", uid: 105 }],
    isComplete: true,
    rest: "",
  });
  const partial = parseTcpListeners(HEAD + LISTENING + LISTENING.slice(0, 60));
  assert.equal(partial.listeners.length, 1);
  assert.equal(partial.isComplete, false);
  const next = parseTcpListeners(partial.rest + LISTENING.slice(60) + CONNECTED);
  assert.deepEqual(next.listeners, partial.listeners);
  assert.equal(next.isComplete, true);
});

test("only unix sockets that accept connections and have a path are listeners", () => {
  const text = `Num       RefCount Protocol Flags    Type St Inode Path
0000000000000000: 00000002 00000000 00010000 0001 01 900 /run/redis.sock
0000000000000000: 00000003 00000000 00000000 0001 03 901 /run/redis.sock
0000000000000000: 00000002 00000000 00010000 0001 01 902
`;

  assert.deepEqual(parseUnixListeners(text), [{ local: "/run/redis.sock", port: 0, inode: "900" }]);
});

test(
  "a wildcard listener matches an address, even across IP versions",
  { skip: endianness() !== "LE" && "needs a little-endian CPU" },
  () => {
    const match = listenerMatchOf(parseAddress("127.0.0.1:6379"), ["127.0.0.1"]);
    assert.ok(match !== null);
    const at = (local: string, port = 6379) => matchesListener({ local, port, inode: "1" }, match);

    assert.equal(at("0100007F"), true);
    assert.equal(at("00000000"), true);
    assert.equal(at("00000000000000000000000000000000"), true);
    assert.equal(at("0000000000000000FFFF00000100007F"), true);
    assert.equal(at("0200007F"), false);
    assert.equal(at("0100007F", 6380), false);
  },
);

test("parseStat() handles a process name that looks like fields, and detects an exiting process", () => {
  const fields = (state: string, flags: number, threads = 1) =>
    `${state} 1 2 3 0 -1 ${flags} 0 0 0 0 0 0 0 0 20 0 ${threads} 0 987654 1 2`;

  assert.deepEqual(parseStat(`42 (a) R 1 (b) ${fields("S", 0x40_00_00)}`), {
    isExiting: false,
    isFinished: false,
    isKernelThread: false,
    startTicks: 987_654,
  });
  assert.equal(parseStat(`42 (redis) ${fields("Z", 0)}`).isExiting, true);
  assert.equal(parseStat(`42 (redis) ${fields("R", 0x4)}`).isExiting, true);
  assert.equal(parseStat(`42 (redis) ${fields("R", 0x4)}`).isFinished, false);
  assert.equal(parseStat(`42 (redis) ${fields("Z", 0x4, 2)}`).isFinished, false);
  assert.equal(parseStat(`42 (redis) ${fields("Z", 0x4)}`).isFinished, true);
  assert.equal(parseStat(`2 (kthreadd) ${fields("S", 0x20_80_40)}`).isKernelThread, true);
});
