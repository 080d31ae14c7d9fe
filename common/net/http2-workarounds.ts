import http2 from "node:http2";
import type { ClientHttp2Session, Http2Server, Http2Stream } from "node:http2";
import { syncBuiltinESMExports } from "node:module";

/** Keeps each session handle reachable until its stream's handle has been collected. */
const retained = new FinalizationRegistry<unknown>(() => undefined);
let areRefusalsPatched = false;

/**
 * Works around two crashes of Node.js that any HTTP/2 peer can provoke. Patches node:http2 globally, because
 * @grpc/grpc-js and undici create their own sessions.
 */
export function applyHttp2Workarounds(): void {
  const { connect, createServer, createSecureServer } = http2;
  http2.connect = ((...args: Parameters<typeof connect>) => patchClient(connect(...args))) as typeof connect;
  http2.createServer = ((...args: Parameters<typeof createServer>) =>
    patchServer(createServer(...args))) as typeof createServer;
  http2.createSecureServer = ((...args: Parameters<typeof createSecureServer>) =>
    patchServer(createSecureServer(...args))) as typeof createSecureServer;
  syncBuiltinESMExports();
}

function patchClient(session: ClientHttp2Session): ClientHttp2Session {
  const request = session.request.bind(session);
  session.request = (...args) => {
    const stream = request(...args);
    if (stream.pending) stream.once("ready", () => onStream(stream));
    else onStream(stream);
    return stream;
  };
  return session;
}

function patchServer<Server extends Pick<Http2Server, "on">>(server: Server): Server {
  server.on("stream", onStream);
  return server;
}

function onStream(stream: Http2Stream): void {
  const handle = handleOf(stream);
  if (handle === undefined) return;
  // Node.js 20 to 24 abort with "(current_nghttp2_memory_) == (0)" if a session's handle is garbage-collected before
  // its streams, after a peer has sent incomplete headers and disconnected.
  retained.register(handle, handleOf(stream.session));
  if (!areRefusalsPatched) leaveRefusalsToGoaway(Object.getPrototypeOf(handle) as Partial<StreamHandle>);
  areRefusalsPatched = true;
}

/** `onread` is set once Node.js has accepted the stream. */
type StreamHandle = { readonly onread?: unknown; rstStream: (this: StreamHandle, code: number) => void };

/**
 * Node.js resets a request that arrives while its session is closing. In Node.js 20, the reset first sends the queued
 * GOAWAY frame, which frees the stream that is being processed. GOAWAY alone refuses the request (RFC 9113, section 6.8).
 */
function leaveRefusalsToGoaway(prototype: Partial<StreamHandle>): void {
  const { rstStream } = prototype;
  if (rstStream === undefined) return;
  prototype.rstStream = function (code) {
    const isRefusal = code === http2.constants.NGHTTP2_REFUSED_STREAM && this.onread === undefined;
    if (!isRefusal) rstStream.call(this, code);
  };
}

/** The native handle, from a private symbol of Node.js. Undefined if a later version renames the symbol. */
function handleOf(owner: object | undefined): object | undefined {
  const key = Object.getOwnPropertySymbols(owner ?? {}).find(({ description }) => description === "kHandle");
  return key === undefined ? undefined : (owner as Record<symbol, object | undefined>)[key];
}
