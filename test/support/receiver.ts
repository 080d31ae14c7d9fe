import { once } from "node:events";
import { createServer } from "node:http";
import type { IncomingHttpHeaders, IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { createServer as createSecureServer } from "node:https";
import type { ServerOptions } from "node:https";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";

export type ReceivedRequest = {
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
};

/**
 * Starts an HTTP server that records webhook requests. Each request uses the next responder, and the last one repeats.
 */
export async function startReceiver(
  t: TestContext,
  responders: readonly ((response: ServerResponse, request: IncomingMessage) => void)[],
  tls?: ServerOptions,
): Promise<{ readonly url: string; readonly received: readonly ReceivedRequest[] }> {
  const received: ReceivedRequest[] = [];
  const handle = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const body = await text(request).catch(() => "");
    received.push({ url: request.url ?? "", headers: request.headers, body });
    responders[Math.min(received.length, responders.length) - 1]?.(response, request);
  };
  const listener: RequestListener = (request, response) => void handle(request, response);
  const server = tls === undefined ? createServer(listener) : createSecureServer(tls, listener);
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => {
    server.close();
    server.closeAllConnections();
  });
  const { port } = server.address() as AddressInfo;
  return { url: `http${tls === undefined ? "" : "s"}://127.0.0.1:${port}`, received };
}

export function respondWith(status: number, body = "", headers: Readonly<Record<string, string>> = {}) {
  return (response: ServerResponse): void => void response.writeHead(status, headers).end(body);
}
