import type { ServerResponse } from "node:http";
import type { FastifyReply, FastifyRequest } from "fastify";

import type { Caller } from "../../../common/auth/roles.js";
import type { CredentialWatcher } from "../access/stays.js";

/** Else it is JSON. */
export function wantsStream({ headers }: FastifyRequest): boolean {
  return !/^application\/json\b/.test(headers.accept ?? "");
}

/** Begins a `text/event-stream`: whoever calls writes its messages, until the response closes, as it does when `who` is let in no more. */
export function openEventStream(
  { raw: request }: FastifyRequest,
  reply: FastifyReply,
  { who, stays }: { readonly who: Caller; readonly stays: Pick<CredentialWatcher, "begin"> },
): ServerResponse {
  reply.hijack();
  const { raw } = reply;
  // Each message on its way at once, and no frame of its own around it.
  request.socket.setNoDelay(true);
  raw.useChunkedEncodingByDefault = false;
  raw.writeHead(200, {
    "content-type": "text/event-stream",
    "cache-control": "no-store",
    "x-accel-buffering": "no",
    connection: "close",
  });
  raw.once(
    "close",
    stays.begin(who, () => raw.destroy()),
  );
  return raw;
}
