import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { atEnd } from "../../test/support/at-end.js";
import { serveAgentCheck } from "./agent-check.js";
import type { OwnWord } from "./local-verdict.js";

const WORDS: Readonly<Record<string, OwnWord>> = {
  "web/10.0.0.1:80": { kind: "up" },
  "web/10.0.0.2:80": { kind: "down", reason: "tcp: refused" },
};

async function serve(t: TestContext): Promise<number> {
  const server = await serveAgentCheck(
    { host: "127.0.0.1", port: 0 },
    (key) => WORDS[key] ?? { kind: "hold" },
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

async function answerTo(socket: Socket): Promise<string> {
  let text = "";
  socket.on("data", (chunk) => (text += chunk.toString()));
  await once(socket, "close");
  return text;
}

test("one port answers for many nodes, with an empty line for those it knows nothing of", async (t) => {
  const port = await serve(t);
  const ask = async (question: string): Promise<string> => {
    const socket = await open(t, port);
    socket.write(question);
    return answerTo(socket);
  };

  assert.equal(await ask("web/10.0.0.1:80\n"), "up\n");
  assert.equal(await ask("web/10.0.0.2:80\r\n"), "down # tcp: refused\n");
  assert.equal(await ask("web/10.0.0.3:80\n"), "\n");
});

test("strangers who say too much, or nothing on every connection there is, do not shut HAProxy out", async (t) => {
  const port = await serve(t);

  const talker = await open(t, port);
  talker.write("x".repeat(10_000));
  assert.equal(await answerTo(talker), "");

  const silent = await Promise.all(Array.from({ length: 300 }, () => open(t, port)));
  const haproxy = await open(t, port);
  haproxy.write("web/10.0.0.1:80\n");
  assert.equal(await answerTo(haproxy), "up\n");
  // And all of them go by themselves.
  await Promise.all(silent.filter((socket) => !socket.closed).map((socket) => once(socket, "close")));
});

test("a port that is taken is named, with the key to change", async (t) => {
  const port = await serve(t);

  await assert.rejects(
    serveAgentCheck({ host: "127.0.0.1", port }, () => ({ kind: "hold" })),
    {
      code: "LISTEN_FAILED",
      message: new RegExp(`127.0.0.1:${port} for HAProxy's agent checks: .*EADDRINUSE`),
    },
  );
});
