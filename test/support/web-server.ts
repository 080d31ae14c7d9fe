import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

import { until } from "./until.js";

export type WebServer = {
  readonly port: number;
  /** `127.0.0.1:port` */
  readonly addr: string;
  /** Requests answered so far, but for those of `/health`. */
  requests(): number;
  /** Closes at once, connections too. Idempotent. */
  stop(): Promise<void>;
};

/** A web server on loopback that answers every request with its own port; 0: any free one. */
export async function startWebServer(wantedPort = 0): Promise<WebServer> {
  let requests = 0;
  const server = createServer(({ url }, response) => {
    if (url !== "/health") requests++;
    response.end(`${port}`);
  });
  // If it closed an idle connection just as HAProxy uses it again, that would hang up on its client, to have it ask again.
  server.keepAliveTimeout = 0;
  server.listen(wantedPort, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return {
    port,
    addr: `127.0.0.1:${port}`,
    requests: () => requests,
    stop: async () => {
      if (!server.listening) return;
      server.closeAllConnections();
      await new Promise<void>((resolve) => server.close(() => resolve()));
    },
  };
}

/** Resolves when the server has answered so many requests more. */
export async function asked(server: WebServer, times: number): Promise<void> {
  const before = server.requests();
  await until(() => server.requests() >= before + times, `${times} more requests at ${server.addr}`);
}

/** Fails when a server is still asked once `other` has answered what was on its way. */
export async function isLeftAlone(server: WebServer, other: WebServer): Promise<void> {
  // Requests that were on their way when it went.
  await asked(other, 50);
  const before = server.requests();
  await asked(other, 200);
  assert.equal(server.requests(), before, `${server.addr} is still asked`);
}
