/**
 * The least that Node needs for an agent's work: one request per second on a kept connection to each service, and a timer
 * that would notice a stall. It parses nothing and reports to no coordinator.
 * Usage: node minimal-agent.cjs REDIS_PORTS HTTP_PORTS, each a JSON list.
 */
"use strict";
const { connect } = process.getBuiltinModule("node:net");

const REQUESTS = ["*1\r\n$4\r\nPING\r\n", "GET /health HTTP/1.1\r\nhost: localhost\r\n\r\n"];
const onread = { buffer: Buffer.alloc(65_536), callback: () => true };
/** Checks that are due within the same 32 ms share a timer, as in the agent. @type {(() => void)[][]} */
const slots = Array.from({ length: 31 }, () => []);

for (const [at, text] of REQUESTS.entries()) {
  const request = Buffer.from(text);
  for (const port of JSON.parse(process.argv[2 + at])) {
    const socket = connect({ host: "127.0.0.1", port: Number(port), noDelay: true, onread });
    slots[Math.floor(Math.random() * slots.length)].push(() => socket.write(request));
  }
}
for (const [at, checks] of slots.entries())
  if (checks.length > 0)
    setTimeout(() => setInterval(() => checks.forEach((check) => check()), 1_000), at * 32);
setInterval(() => performance.now(), 100);
