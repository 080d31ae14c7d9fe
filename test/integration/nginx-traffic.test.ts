/** How the real nginx, with a fully generated file, handles requests, sessions and nodes that refuse connections. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { chmod, writeFile } from "node:fs/promises";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { connect, createServer as createTcpServer } from "node:net";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import WebSocket, { WebSocketServer } from "ws";

import { renderNginx } from "../../coordinator/render/nginx/render.js";
import type { BalancerView } from "../../coordinator/render/balancer-view.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { freePort, freePorts } from "../support/free-port.js";
import { clusterSlice, nodeSlice, viewOf } from "../support/haproxy-views.js";
import { startNginx, temporaryPaths } from "../support/nginx.js";
import { nginxConfig } from "../support/nginx-golden.js";

test("requests of every method arrive complete and at most once, even when a node refuses connections, and WebSockets work", async (t) => {
  const seen: string[] = [];
  const server = createServer((message, response) => {
    const chunks: Buffer[] = [];
    message.on("data", (chunk: Buffer) => chunks.push(chunk));
    message.on("end", () => {
      const body = Buffer.concat(chunks);
      seen.push(`${message.method} ${message.url} ${message.headers.host} ${body.length}`);
      // Simulates a server that dies after it has received the request.
      if (message.url === "/cut") message.socket.destroy();
      else response.end("well");
    });
  });
  const sockets = new WebSocketServer({ server });
  sockets.on("connection", (socket) => socket.on("message", (data) => socket.send(data)));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  atEnd(t, () => server.close().closeAllConnections());
  const [port = 0, refusing = 0] = await freePorts(2);
  const frontends = { web: { bind: [`127.0.0.1:${port}`], options: [] } };
  const nodes = [`127.0.0.1:${(server.address() as AddressInfo).port}`, `127.0.0.1:${refusing}`];
  await startServing(
    t,
    viewOf(nginxConfig({ frontends }), [clusterSlice(nodes.map((addr) => nodeSlice(addr)))]),
  );
  const send = (method: string, path: string, body = ""): Promise<number> =>
    new Promise((resolve, reject) => {
      const headers = { host: "shop.example", ...(body === "" ? {} : { expect: "100-continue" }) };
      const message = request({ port, method, path, headers, agent: false }, (response) => {
        response.resume().on("end", () => resolve(response.statusCode ?? 0));
      });
      message.on("error", reject);
      message.on("continue", () => message.end(body));
      if (body === "") message.end();
      else message.flushHeaders();
    });

  const large = "x".repeat(3_000_000);
  const statuses = [
    ...[await send("GET", "/a%2Fb?c"), await send("GET", "/a"), await send("POST", "/b", large)],
    ...[await send("POST", "/b", large), await send("HEAD", "/h")],
  ];
  const puts = [await send("PUT", "/p", large), await send("PUT", "/p", large)];
  for (const method of ["PUT", "PUT", "DELETE", "DELETE", "POST", "POST"]) await send(method, "/cut");
  const socket = new WebSocket(`ws://127.0.0.1:${port}/live`);
  atEnd(t, () => socket.terminate());
  await once(socket, "open");
  socket.send("hello");
  const [echo] = (await once(socket, "message")) as [Buffer];

  assert.deepEqual(statuses, [200, 200, 200, 200, 200]);
  // One of the two went to the refusing node. It is not retried, because nginx cannot tell that from a dropped
  // connection.
  assert.deepEqual(puts.sort(), [200, 502]);
  assert.deepEqual(seen.slice(0, 3), [
    "GET /a%2Fb?c shop.example 0",
    "GET /a shop.example 0",
    "POST /b shop.example 3000000",
  ]);
  for (const method of ["PUT", "DELETE"])
    assert.equal(seen.filter((line) => line.startsWith(`${method} /cut`)).length, 1);
  assert.equal(seen.filter((line) => line.startsWith("POST /cut")).length, 2);
  assert.equal(echo.toString(), "hello");
});

test("a Redis session closes soon after a reload takes its node out, and the next session goes to another node", async (t) => {
  const servers = ["old", "new"].map((name) =>
    createTcpServer((socket) => socket.on("error", () => {}).write(name)),
  );
  for (const server of servers) await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(t, () => servers.map((server) => server.close()));
  const [first = "", second = ""] = servers.map(
    (server) => `127.0.0.1:${(server.address() as AddressInfo).port}`,
  );
  const port = await freePort();
  const view = (out: string): BalancerView =>
    viewOf(
      nginxConfig({
        clusters: ["cache"],
        frontends: { cache: { bind: [`127.0.0.1:${port}`], options: [] } },
      }),
      [
        clusterSlice(
          [first, second].map((addr) => nodeSlice(addr, { place: addr === out ? "out" : "in" })),
          { name: "cache", type: "redis" },
        ),
      ],
    );
  const { write, nginx } = await startServing(t, view(second));
  const greeted = async () => {
    const session = connect(port, "127.0.0.1");
    atEnd(t, () => session.destroy());
    const [greeting] = (await once(session, "data")) as [Buffer];
    return { session, greeting: greeting.toString() };
  };

  const { session, greeting } = await greeted();
  await write(view(first));
  const closed = once(session, "close");
  process.kill(nginx.pid, "SIGHUP");
  await closed;

  assert.equal(greeting, "old");
  assert.equal((await greeted()).greeting, "new");
});

async function startServing(t: TestContext, first: BalancerView) {
  const folder = await temporaryFolder(t, "duck-nginx-");
  // The workers of a root nginx run as another user, and buffer large bodies here.
  await chmod(folder, 0o755);
  const [file, pidFile] = [join(folder, "nginx.conf"), join(folder, "pid")];
  const write = async (view: BalancerView): Promise<void> => {
    const rendering = renderNginx(view);
    assert.equal(rendering.kind, "rendered");
    const text = (rendering.files[0]?.text ?? "").replace(/^http \{/m, `$& ${temporaryPaths(folder)}`);
    await writeFile(file, `pid ${pidFile};\n${text}`);
  };
  await write(first);
  const nginx = await startNginx({ file, pidFile });
  atEnd(t, () => nginx.stop());
  return { write, nginx };
}
