/** The HTTP and TCP client of the conformance test. */
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import type { ClientRequest, IncomingHttpHeaders, IncomingMessage, RequestOptions } from "node:http";
import { request as httpsRequest } from "node:https";
import { connect } from "node:net";
import { text } from "node:stream/consumers";

import type { EchoedRequest } from "./sites.js";

export type ConformanceResponse = {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
};
export type ConformanceRequest = RequestOptions & { readonly isTls?: boolean; readonly body?: string };

/** Starts a request on a new connection. The caller ends it. */
export function openRequest(port: number, { isTls = false, ...options }: ConformanceRequest): ClientRequest {
  const all = { host: "127.0.0.1", port, agent: false, maxHeaderSize: 1_000_000, ...options };
  const request = isTls ? httpsRequest({ ...all, rejectUnauthorized: false }) : httpRequest(all);
  // A load balancer may reset the connection after it has refused a request.
  return request.on("error", () => {});
}

export function send(port: number, request: ConformanceRequest = {}): Promise<ConformanceResponse> {
  return responseOf(openRequest(port, request).end(request.body));
}

export async function responseOf(request: ClientRequest): Promise<ConformanceResponse> {
  const [message] = (await Promise.race([once(request, "response"), once(request, "upgrade")])) as [
    IncomingMessage,
  ];
  const { statusCode: status = 0, headers } = message;
  const body = status === 101 ? "" : await text(message);
  message.socket?.destroy();
  return { status, headers, body };
}

/** Sends text, and reads until the other side closes. */
export function exchange(port: number, sent: string, { halfCloses = false } = {}): Promise<string> {
  const socket = connect(port, "127.0.0.1");
  if (halfCloses) socket.end(sent);
  else socket.write(sent);
  return text(socket);
}

/** For requests that Node's client cannot produce. The response must not be chunked. */
export async function sendRaw(port: number, ...lines: readonly string[]): Promise<ConformanceResponse> {
  const [head = "", body = ""] = (await exchange(port, `${lines.join("\r\n")}\r\n\r\n`)).split("\r\n\r\n");
  return { status: Number(head.split(" ")[1]), headers: {}, body };
}

/** The status of a failed request. Otherwise, `describe` applied to the request that the node received. */
export function outcomeOf(
  { status, body }: ConformanceResponse,
  describe: (received: EchoedRequest) => unknown,
): string {
  return status === 200 ? String(describe(JSON.parse(body) as EchoedRequest)) : String(status);
}
