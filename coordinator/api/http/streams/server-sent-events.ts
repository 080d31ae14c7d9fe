import type { ServerResponse } from "node:http";
import type { FastifyReply, FastifyRequest } from "fastify";

import type { Caller } from "../../../../common/auth/roles.js";
import type { CredentialWatcher } from "../../access/credential-watcher.js";

/** True unless the client asks for JSON. */
export function wantsStream({ headers }: FastifyRequest): boolean {
  return !/^application\/json\b/.test(headers.accept ?? "");
}

/** Starts a `text/event-stream` response. It is closed when the caller's credentials expire or are revoked. */
export function openEventStream(
  reply: FastifyReply,
  caller: Caller,
  credentialWatcher: Pick<CredentialWatcher, "watch">,
): ServerResponse {
  reply.hijack();
  const { raw } = reply;
  // Send each message immediately, without chunked encoding.
  reply.request.socket.setNoDelay(true);
  raw.useChunkedEncodingByDefault = false;
  raw.writeHead(200, {
    "content-type": "text/event-stream",
    "cache-control": "no-store",
    "x-accel-buffering": "no",
    connection: "close",
  });
  raw.once(
    "close",
    credentialWatcher.watch(caller, () => raw.destroy()),
  );
  return raw;
}
