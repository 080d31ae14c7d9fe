import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";

import { freePort } from "./free-port.js";
import { until } from "./until.js";

export type WebServer = {
  readonly port: number;
  /** `127.0.0.1:port` */
  readonly addr: string;
  /** The number of requests so far, excluding `/health`. */
  requests(): number;
  /** Closes the server and its connections immediately. Idempotent. */
  stop(): Promise<void>;
};

/**
 * Starts a web server on loopback that responds to every request with its own port. By default the port is reserved, so
 * it refuses connections after `stop` and can be used again.
 */
export async function startWebServer(wantedPort?: number, { host = "127.0.0.1" } = {}): Promise<WebServer> {
  const port = wantedPort ?? (await freePort());
  let requests = 0;
  const server = createServer(({ url }, response) => {
    if (url !== "/health") requests++;
    response.end(`${port}`);
  });
  // Never close idle connections. If a close races with HAProxy reusing the connection, HAProxy disconnects its client
  // to make it retry.
  server.keepAliveTimeout = 0;
  server.listen(port, host);
  await once(server, "listening");
  return {
    port,
    addr: `${host}:${port}`,
    requests: () => requests,
    stop: async () => {
      if (!server.listening) return;
      server.closeAllConnections();
      await new Promise<void>((resolve) => server.close(() => resolve()));
    },
  };
}

/** Resolves when the server has received `times` more requests. */
export async function waitForRequests(server: WebServer, times: number): Promise<void> {
  const before = server.requests();
  await until(() => server.requests() >= before + times, `${times} more requests at ${server.addr}`);
}

/** Asserts that `server` gets no requests while `other` keeps getting them. */
export async function assertNoTraffic(server: WebServer, other: WebServer): Promise<void> {
  // Let the requests finish that were in flight when the server left rotation.
  await waitForRequests(other, 50);
  const before = server.requests();
  await waitForRequests(other, 200);
  assert.equal(server.requests(), before, `${server.addr} is still asked`);
}
