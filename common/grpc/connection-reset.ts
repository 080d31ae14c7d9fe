/** Distinguishes a connection that was reset, as by a firewall, from one that the caller's process has closed. */
import type { Http2Session, ServerHttp2Stream } from "node:http2";
import { constants } from "node:os";
import type { Metadata } from "@grpc/grpc-js";
import { ClusterduckError } from "../errors.js";

/** The reason of a call's `signal` after a reset. */
export const CONNECTION_RESET = new ClusterduckError("UNREACHABLE", "the connection was reset");

/** Keyed by metadata, the only object that both an interceptor and the handler see. */
const streams = new WeakMap<Metadata, () => boolean>();
/** Whether a session's socket was disconnected already when it reported its end. */
const sessions = new WeakMap<Http2Session, { readonly wasReset: boolean }>();

/** @param call An interceptor's call, whose `stream` is a private field of grpc-js. */
export function watchForReset(metadata: Metadata, call: object): void {
  const { stream } = call as { readonly stream?: ServerHttp2Stream };
  if (stream?.session === undefined) return;
  const end = sessions.get(stream.session) ?? watchEnd(stream.session);
  streams.set(metadata, () => {
    const error: NodeJS.ErrnoException | null = stream.errored;
    return end.wasReset || error?.code === "ECONNRESET";
  });
}

export function wasReset(metadata: Metadata): boolean {
  return streams.get(metadata)?.() === true;
}

/**
 * The kernel reports a reset once. If a write gets that error, Node's HTTP/2 discards it, and the next read finds a normal
 * end. The socket then has no peer, unlike one that the peer has closed. `remoteAddress` would be cached.
 */
function watchEnd(session: Http2Session): { readonly wasReset: boolean } {
  const end = { wasReset: false };
  sessions.set(session, end);
  session.socket.prependOnceListener(
    "end",
    function (this: { _handle?: { getpeername?: (out: object) => number } | null }) {
      end.wasReset = this._handle?.getpeername?.({}) === -constants.errno.ENOTCONN;
    },
  );
  return end;
}
