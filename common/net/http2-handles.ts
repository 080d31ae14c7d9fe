import http2 from "node:http2";
import type { ClientHttp2Session, Http2Server, Http2Stream } from "node:http2";
import { syncBuiltinESMExports } from "node:module";

/** Keeps each session handle reachable until its stream's handle has been collected. */
const retained = new FinalizationRegistry<unknown>(() => undefined);

/**
 * Works around a crash in Node.js 20 to 24 ("Assertion failed: (current_nghttp2_memory_) == (0)") when an HTTP/2
 * session's handle is garbage-collected before its streams. Any peer can provoke it by sending incomplete headers and
 * disconnecting. Patches node:http2 globally, because @grpc/grpc-js and undici create their own sessions.
 */
export function keepHttp2Handles(): void {
  const { connect, createServer, createSecureServer } = http2;
  http2.connect = ((...args: Parameters<typeof connect>) => keepAsClient(connect(...args))) as typeof connect;
  http2.createServer = ((...args: Parameters<typeof createServer>) =>
    keepAsServer(createServer(...args))) as typeof createServer;
  http2.createSecureServer = ((...args: Parameters<typeof createSecureServer>) =>
    keepAsServer(createSecureServer(...args))) as typeof createSecureServer;
  syncBuiltinESMExports();
}

function keepAsClient(session: ClientHttp2Session): ClientHttp2Session {
  const request = session.request.bind(session);
  session.request = (...args) => {
    const stream = request(...args);
    if (stream.pending) stream.once("ready", () => holdSession(stream));
    else holdSession(stream);
    return stream;
  };
  return session;
}

function keepAsServer<Server extends Pick<Http2Server, "on">>(server: Server): Server {
  server.on("stream", holdSession);
  return server;
}

function holdSession(stream: Http2Stream): void {
  const [handle, session] = [handleOf(stream), handleOf(stream.session)];
  if (handle !== undefined) retained.register(handle, session);
}

/** The native handle, from a private symbol of Node.js. Undefined if a later version renames the symbol. */
function handleOf(owner: object | undefined): object | undefined {
  const key = Object.getOwnPropertySymbols(owner ?? {}).find(({ description }) => description === "kHandle");
  return key === undefined ? undefined : (owner as Record<symbol, object | undefined>)[key];
}
