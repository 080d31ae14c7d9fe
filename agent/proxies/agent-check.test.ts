import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { atEnd } from "../../test/support/at-end.js";
import { longTest } from "../../test/support/effort.js";
import { serveAgentCheck } from "./agent-check.js";
import type { LocalVerdict } from "./local-verdict.js";

const VERDICTS: Readonly<Record<string, LocalVerdict>> = {
  "web/10.0.0.1:80": { kind: "up" },
  "web/10.0.0.2:80": { kind: "down", reason: "tcp: refused" },
};

async function serve(t: TestContext): Promise<number> {
  const server = await serveAgentCheck(
    { host: "127.0.0.1", port: 0 },
    (key) => VERDICTS[key] ?? { kind: "hold" },
  );
  atEnd(t, () => server.close());
  return server.port;
}

async function open(t: TestContext, port: number): Promise<Socket> {
  const socket = connect(port, "127.0.0.1");
  socket.on("error", () => undefined);
  atEnd(t, () => void socket.destroy());
  await once(socket, "connect");
  return socket;
}

async function readResponse(socket: Socket): Promise<string> {
  let text = "";
  socket.on("data", (chunk) => (text += chunk.toString()));
  await once(socket, "close");
  return text;
}

test("one port serves many nodes, and responds with an empty line for an unknown node", async (t) => {
  const port = await serve(t);
  const send = async (request: string): Promise<string> => {
    const socket = await open(t, port);
    socket.write(request);
    return readResponse(socket);
  };

  assert.equal(await send("web/10.0.0.1:80\n"), "up\n");
  assert.equal(await send("web/10.0.0.2:80\r\n"), "down # tcp: refused\n");
  assert.equal(await send("web/10.0.0.3:80\n"), "\n");
});

longTest("oversized requests and idle connections do not lock out HAProxy", async (t) => {
  const port = await serve(t);

  const oversized = await open(t, port);
  oversized.write("x".repeat(10_000));
  assert.equal(await readResponse(oversized), "");

  const silent = await Promise.all(Array.from({ length: 300 }, () => open(t, port)));
  const haproxy = await open(t, port);
  haproxy.write("web/10.0.0.1:80\n");
  assert.equal(await readResponse(haproxy), "up\n");
  // The idle connections time out.
  await Promise.all(silent.filter((socket) => !socket.closed).map((socket) => once(socket, "close")));
});

test("the error for a port in use names the address", async (t) => {
  const port = await serve(t);

  await assert.rejects(
    serveAgentCheck({ host: "127.0.0.1", port }, () => ({ kind: "hold" })),
    {
      code: "LISTEN_FAILED",
      message: new RegExp(`127.0.0.1:${port} for HAProxy's agent checks: .*EADDRINUSE`),
    },
  );
});
