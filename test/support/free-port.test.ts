import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { test } from "node:test";
import { promisify } from "node:util";

import { longTest } from "./effort.js";
import { canListen, freeDnsPort, freePortRange, freePorts } from "./free-port.js";
import { testProgram } from "./test-program.js";

const PORT_COUNT = 700;

longTest("no two processes get the same port while both run, and no port is handed out twice", async () => {
  const children = [1, 2, 3].map(() => {
    const running = anotherProcess();
    const { stdout } = running.child;
    assert.ok(stdout !== null);
    return { running, printed: once(stdout, "data").then(([text]) => JSON.parse(String(text)) as number[]) };
  });
  const theirs = await Promise.all(children.map(({ printed }) => printed));
  const own = [await freePorts(PORT_COUNT), await freePorts(PORT_COUNT)];
  const all = [...theirs, ...own].flat();
  assert.equal(new Set(all).size, 5 * PORT_COUNT);

  for (const { running } of children) running.child.stdin?.end();
  await Promise.all(children.map(({ running }) => running));
});

longTest("a process releases its ports when it exits", async () => {
  const running = anotherProcess();
  running.child.stdin?.end();
  const { stdout } = await running;
  const ports = JSON.parse(stdout) as number[];
  // Only the locks are probed. Listening on a port without its lock could disturb a test that has just reserved it.
  const free = await Promise.all(ports.map(canBind));
  // A concurrent test may have reserved some of them by now.
  assert.ok(free.filter(Boolean).length > 0.8 * PORT_COUNT);
});

test("every port of a range is reserved", async () => {
  const first = await freePortRange(3);

  for (const port of [first, first + 1, first + 2])
    assert.deepEqual([await canBind(port), await canListen(port)], [false, true]);
});

test("a DNS port is not handed out twice, although no server has bound it yet", async () => {
  const ports = new Set<number>();
  // Without a reservation, 400 of 10,000 ports almost certainly include a duplicate.
  for (let count = 0; count < 400; count++) ports.add(await freeDnsPort());

  assert.equal(ports.size, 400);
  const [port = 0] = ports;
  assert.deepEqual([await canBind(port), await canListen(port)], [true, true]);
});

function anotherProcess() {
  const args = [...testProgram("free-port-program"), String(PORT_COUNT)];
  return promisify(execFile)(process.execPath, args);
}

async function canBind(port: number): Promise<boolean> {
  const socket = createSocket("udp4");
  socket.bind({ port, address: "127.0.0.1", exclusive: true });
  const isBound = await once(socket, "listening").then(
    () => true,
    () => false,
  );
  socket.close();
  return isBound;
}
