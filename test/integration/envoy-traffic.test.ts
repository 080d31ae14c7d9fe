/** WebSockets, gRPC and TCP work through a real Envoy, and a drained node finishes its open connections. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer as createHttpServer } from "node:http";
import { connect, createServer } from "node:net";
import type { AddressInfo, Server as NetServer, Socket } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Client, credentials } from "@grpc/grpc-js";
import { WebSocket, WebSocketServer } from "ws";

import { atEnd } from "../support/at-end.js";
import { sendRaw } from "../support/conformance/client.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startEnvoy } from "../support/envoy.js";
import { freePort } from "../support/free-port.js";
import { callForPort, startGrpcServer, toBytes } from "../support/grpc-echo.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

/** An open connection to one of the nodes, which answers each message with its port and the message. */
type Session = { readonly say: (word: string) => Promise<string>; readonly end: () => void };

type Kind = {
  /** Starts a node; resolves to its port. */
  readonly serve: (t: TestContext) => Promise<number>;
  readonly open: (port: number) => Promise<Session>;
};

const KINDS: Readonly<Record<"http" | "grpc" | "tcp", Kind>> = {
  http: { serve: serveWebSockets, open: openWebSocket },
  grpc: { serve: serveGrpc, open: openGrpcStream },
  tcp: { serve: serveTcp, open: openTcp },
};

for (const [type, { serve, open }] of Object.entries(KINDS)) {
  longTest(
    `${type}: open connections to a drained node continue, and new ones go to another node`,
    async (t) => {
      const [first, second, port] = [await serve(t), await serve(t), await freePort()];
      const duckctl = await startWithEnvoy(t, { type, nodes: [first, second], port });
      const begin = async (): Promise<Session> => {
        const session = await open(port);
        atEnd(t, () => session.end());
        return session;
      };
      const sessions = [await begin(), await begin(), await begin(), await begin()];
      const places = await Promise.all(sessions.map((session) => session.say("")));
      assert.deepEqual(new Set(places), new Set([`${first} `, `${second} `]));

      await duckctl("nodes", "drain", "web", `127.0.0.1:${first}`, "--yes");
      await duckctl("wait", "balancers", "edge", "--timeout", "1m");

      const later = [await begin(), await begin(), await begin(), await begin()];
      for (const session of later) assert.equal(await session.say("new"), `${second} new`);
      for (const [at, session] of sessions.entries())
        assert.equal(await session.say("still"), `${places[at]}still`);
    },
  );
}

longTest(
  "gRPC: one client's calls are spread over the nodes, and none fails while a node is drained and stopped",
  async (t) => {
    const servers = [await startGrpcServer(t), await startGrpcServer(t)] as const;
    const port = await freePort();
    const duckctl = await startWithEnvoy(t, {
      type: "grpc",
      nodes: servers.map((server) => server.port),
      port,
    });
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
    atEnd(t, () => client.close());
    const answers: string[] = [];
    let isOver = false;
    const calling = (async () => {
      while (!isOver) answers.push(await callForPort(client));
    })();
    /** Collects the responses to the next `count` calls. Rejects if a call fails. */
    const answersOf = async (count: number): Promise<ReadonlySet<string>> => {
      const from = answers.length;
      await Promise.race([calling, until(() => answers.length >= from + count, `${count} more answers`)]);
      return new Set(answers.slice(from));
    };
    assert.equal((await answersOf(20)).size, 2);

    await duckctl("nodes", "drain", "web", `127.0.0.1:${servers[0].port}`, "--yes");
    await duckctl("wait", "balancers", "edge", "--timeout", "1m");
    await answersOf(5);
    assert.deepEqual(await answersOf(50), new Set([String(servers[1].port)]));
    servers[0].server.forceShutdown();
    await answersOf(50);

    isOver = true;
    await calling;
  },
);

longTest("the settings for Upgrade offers and the PROXY protocol reach Envoy over xDS", async (t) => {
  const node = createHttpServer((request, response) => response.end(request.headers["x-forwarded-for"]));
  const port = await freePort();
  await startWithEnvoy(t, { type: "http", nodes: [await listen(t, node)], port, bind: "accept-proxy" });

  const { status, body } = await sendRaw(
    port,
    "PROXY TCP4 192.0.2.7 192.0.2.8 1000 80",
    "GET / HTTP/1.1",
    "Host: shop",
    "Connection: Upgrade, close",
    "Upgrade: TLS/1.2",
  );

  assert.deepEqual([status, body], [200, "192.0.2.7"]);
});

/** Starts an Envoy that gets one cluster, "web", from a coordinator. Returns a function that runs duckctl. */
async function startWithEnvoy(
  t: TestContext,
  { type, nodes, port, bind = "" }: { type: string; nodes: readonly number[]; port: number; bind?: string },
): Promise<(...args: readonly string[]) => Promise<string>> {
  const tier = await startTestTier({
    yaml: `
clusters:
  web:
    type: ${type}
    nodes: ${JSON.stringify(nodes.map((node) => `127.0.0.1:${node}`))}
    pass_without_checks: true
    balancers: [{type: envoy, name: edge, bind: "${`127.0.0.1:${port} ${bind}`.trim()}"}]
`,
  });
  atEnd(t, () => tier.stop());
  const duckctl = (...args: readonly string[]): Promise<string> => succeed(tier, ...args);
  const file = join(tier.folder, "envoy.yaml");
  await writeFile(file, await duckctl("balancers", "bootstrap", "edge"));
  const envoy = await startEnvoy({ file });
  atEnd(t, () => envoy.stop());
  await tier.eventually(["balancers", "list", "edge"], ({ out }) => / in sync /.test(out));
  return duckctl;
}

async function serveWebSockets(t: TestContext): Promise<number> {
  const server = createHttpServer();
  const port = await listen(t, server);
  new WebSocketServer({ server }).on("connection", (socket) => {
    socket.on("message", (data: Buffer) => socket.send(`${port} ${data.toString()}`));
  });
  return port;
}

async function openWebSocket(port: number): Promise<Session> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/`);
  await once(socket, "open");
  return {
    say: async (word) => {
      const answer = once(socket, "message") as Promise<[Buffer]>;
      socket.send(word);
      return (await answer)[0].toString();
    },
    end: () => socket.terminate(),
  };
}

async function serveTcp(t: TestContext): Promise<number> {
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    socket.on("data", (data) => socket.write(`${port} ${data.toString().trimEnd()}\n`));
  });
  const port = await listen(t, server);
  return port;
}

async function openTcp(port: number): Promise<Session> {
  const socket = connect(port, "127.0.0.1");
  await once(socket, "connect");
  return {
    say: async (word) => {
      const answer = once(socket, "data") as Promise<[Buffer]>;
      socket.write(`${word}\n`);
      return (await answer)[0].toString().slice(0, -1);
    },
    end: () => socket.destroy(),
  };
}

async function listen(t: TestContext, server: NetServer): Promise<number> {
  const sockets = new Set<Socket>();
  server.on("connection", (socket: Socket) => sockets.add(socket));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  atEnd(t, () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return (server.address() as AddressInfo).port;
}

async function serveGrpc(t: TestContext): Promise<number> {
  return (await startGrpcServer(t)).port;
}

async function openGrpcStream(port: number): Promise<Session> {
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  const stream = client.makeBidiStreamRequest("/test.Talk/Talk", toBytes, String);
  stream.on("error", () => undefined);
  return {
    say: async (word) => {
      const answer = once(stream, "data") as Promise<[string]>;
      stream.write(word);
      return (await answer)[0];
    },
    end: () => {
      stream.cancel();
      client.close();
    },
  };
}
