/** Adapts the service handlers, which use promises and async iterables, to the call objects of grpc-js. */
import type { EventEmitter } from "node:events";
import type { Readable } from "node:stream";
import { Metadata } from "@grpc/grpc-js";
import type {
  ServiceDefinition,
  StatusObject,
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
  UntypedHandleCall,
  sendUnaryData,
} from "@grpc/grpc-js";
import type { DescMethod, DescService, Message } from "@bufbuild/protobuf";
import { ClusterduckError, messageOf, tryOr } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { unmapped } from "../net/dual-stack.js";
import { isSelfSigned, parsePeerCertificate } from "../tls/certificate.js";
import { identityAs } from "../tls/identity.js";
import type { Certificate } from "../tls/certificate.js";
import { GUEST_GRANT, describeCaller } from "../auth/roles.js";
import type { Caller } from "../auth/roles.js";
import { encodeResponse, encodeInSlices } from "./codec/encode-response.js";
import { USER_KEY, callerWithoutToken, claimedHolder, tokenOf } from "./caller.js";
import type { TokenAuthenticator, CallTransport } from "./caller.js";
import { untriedSocket } from "./sockets/plain-port.js";
import type { BufferLimiter } from "./buffer-limiter.js";
import { CONNECTION_RESET, wasReset } from "./connection-reset.js";
import type { CallContext } from "./service.js";
import { methodPath } from "./service.js";
import { decodeRequest } from "./codec/decode-request.js";
import { statusFromError } from "./status.js";

const USER_MAX_CHARS = 64;
const GUEST = { ...GUEST_GRANT, name: "guest" };

export type ServeOptions = {
  readonly logger: Logger;
  readonly stopping: AbortSignal;
  readonly transport: CallTransport;
  readonly readToken?: TokenAuthenticator | undefined;
  readonly socketPath?: (() => string | null) | undefined;
  readonly onSent?: (who: Caller, bytes: number) => void;
  readonly limiter: Pick<BufferLimiter, "onStream">;
  /** If set, receives bidirectional streams undecoded, instead of their handlers. */
  readonly onCall?: ((call: RawCall) => void) | undefined;
};

/** A call whose messages are bytes. */
export type RawCall = {
  readonly stream: ServerDuplexStream<Bytes, Bytes>;
  readonly context: CallContext;
  readonly fail: (error: ClusterduckError) => void;
};

type Bytes = Uint8Array;
type MessageFields = Record<string, unknown>;

export function toGrpcHandler(
  method: DescMethod,
  handler: unknown,
  options: ServeOptions,
): UntypedHandleCall {
  switch (method.methodKind) {
    case "unary":
      return (call: ServerUnaryCall<Bytes, Bytes>, callback: sendUnaryData<Bytes>) => {
        const run = handler as (request: Message, context: CallContext) => Promise<MessageFields>;
        const context = createContext(call, options);
        void Promise.resolve()
          .then(() => run(decodeRequest(method.input, call.request), context))
          .then(async (response) => {
            const message = asBuffer(await encodeInSlices(method.output, response));
            options.onSent?.(context.who, message.length);
            callback(null, message);
          })
          .catch((thrown: unknown) => callback(statusOf(thrown, method, options)));
      };
    case "server_streaming":
      return (call: ServerWritableStream<Bytes, Bytes>) => {
        const run = handler as (request: Message, context: CallContext) => AsyncIterable<MessageFields>;
        void respond(call, method, options, (context) =>
          run(decodeRequest(method.input, call.request), context),
        );
      };
    case "bidi_streaming":
      return (call: ServerDuplexStream<Bytes, Bytes>) => {
        options.limiter.onStream(call);
        if (options.onCall !== undefined) {
          const context = createContext(call, options);
          return options.onCall({
            stream: call,
            context,
            fail: (error) => fail(call, error, method, options),
          });
        }
        const run = handler as (
          requests: AsyncIterable<Message>,
          context: CallContext,
        ) => AsyncIterable<MessageFields>;
        void respond(call, method, options, (context) =>
          run(requestsOf(call, method, context.signal), context),
        );
      };
    case "client_streaming":
      throw new Error(`Method ${method.name}: client streaming is not used here`);
  }
}

type StreamingCall = ServerWritableStream<Bytes, Bytes> | ServerDuplexStream<Bytes, Bytes>;

/** Writes the handler's messages with back pressure, then the status. Never throws. */
async function respond(
  call: StreamingCall,
  method: DescMethod,
  options: ServeOptions,
  run: (context: CallContext) => AsyncIterable<MessageFields>,
): Promise<void> {
  if (options.stopping.aborted) return fail(call, options.stopping.reason, method, options);
  // Not AbortSignal.any: in Node.js 20 the long-lived `stopping` would retain every derived signal.
  const ending = new AbortController();
  const context = createContext(call, options, ending);
  const { signal } = context;
  const stop = () => {
    fail(call, options.stopping.reason, method, options);
    ending.abort(options.stopping.reason);
  };
  options.stopping.addEventListener("abort", stop, { once: true });
  // grpc-js does not call back for a write once the call has ended.
  let endWrite = (): void => undefined;
  signal.addEventListener("abort", () => endWrite());
  try {
    for await (const response of run(context)) {
      if (signal.aborted) break;
      const message = asBuffer(encodeResponse(method.output, response));
      options.onSent?.(context.who, message.length);
      await new Promise<void>((resolve) => {
        endWrite = resolve;
        call.write(message, endWrite);
      });
    }
    if (!signal.aborted) call.end();
  } catch (thrown) {
    if (!signal.aborted) fail(call, thrown, method, options);
  } finally {
    options.stopping.removeEventListener("abort", stop);
  }
}

/** Decodes a call's requests. Ends without an error when the caller disconnects; `signal` reports that. */
async function* requestsOf(
  call: ServerDuplexStream<Bytes, Bytes>,
  method: DescMethod,
  signal: AbortSignal,
): AsyncGenerator<Message> {
  try {
    // Leaving the loop must not destroy the call, because a status must still be sent.
    for await (const bytes of (call as Readable).iterator({ destroyOnReturn: false })) {
      yield decodeRequest(method.input, bytes as Bytes);
    }
  } catch (thrown) {
    if (!signal.aborted) throw thrown;
  }
}

function createContext(
  call: ServerUnaryCall<Bytes, Bytes> | StreamingCall,
  { transport, readToken, socketPath }: ServeOptions,
  controller = new AbortController(),
): CallContext {
  (call as EventEmitter).once("cancelled", () =>
    controller.abort(wasReset(call.metadata) ? CONNECTION_RESET : undefined),
  );
  if (call.cancelled) controller.abort();
  const { signal } = controller;
  const from = unmapped(call.getPeer());
  const token = readToken === undefined ? null : tokenOf(call.metadata);
  // With a token, the connection's certificate may be unverified, so it is ignored.
  const certificate = token === null ? callerCertificate(call) : null;
  const identity = certificate === null ? null : identityAs(certificate, claimedHolder(call.metadata));
  const user = String(call.metadata.get(USER_KEY)[0] ?? "unknown").slice(0, USER_MAX_CHARS);
  // The interceptor accepted the token. If it has expired or been revoked since, the caller is a guest.
  const who =
    token === null || readToken === undefined
      ? callerWithoutToken(transport, identity, { from, user })
      : { ...tryOr(() => readToken(token, from), GUEST), from: transport === "socket" ? "" : from };
  const context = { signal, caller: describeCaller(who), identity, who };
  if (transport === "port" && token === null)
    return { ...context, untriedSocket: untriedSocket(call.metadata, socketPath?.() ?? null) };
  if (certificate === null || identity === null) return context;
  // A wildcard certifies only the holder's own name in that domain.
  const hosts = certificate.hosts.map((host) => host.replace(/^\*(?=\.)/, identity.name));
  // The names in a self-signed certificate prove nothing.
  const certifiedHosts = isSelfSigned(certificate) ? [] : [identity.name, ...hosts];
  const { fingerprint, notBeforeMs, notAfterMs } = certificate;
  return { ...context, certificate: { fingerprint, notBeforeMs, notAfterMs }, certifiedHosts };
}

function fail(call: StreamingCall, thrown: unknown, method: DescMethod, options: ServeOptions): void {
  call.emit("error", statusOf(thrown, method, options));
}

function statusOf(thrown: unknown, method: DescMethod, options: ServeOptions): Error & { code: number } {
  const error = errorForCaller(thrown, method, options.logger);
  return Object.assign(new Error(error.message), grpcStatus(error));
}

/** Converts a handler's exception to the error that the caller gets. Logs unexpected errors. */
export function errorForCaller(thrown: unknown, { name }: DescMethod, logger: Logger): ClusterduckError {
  if (thrown instanceof ClusterduckError) return thrown;
  logger.error("grpc.handler_failed", { method: name, error: thrown });
  return new ClusterduckError(
    "COMMAND_FAILED",
    `${name} failed with an internal server error: ${messageOf(thrown)}`,
    {
      hint: "See the server's log for details",
    },
  );
}

export function grpcStatus(error: ClusterduckError): StatusObject {
  const { trailers, ...status } = statusFromError(error);
  return { ...status, metadata: Metadata.fromHttp2Headers(trailers) };
}

/**
 * The service definition for grpc-js. Messages pass through as bytes, because grpc-js would report a malformed message
 * without saying what is wrong.
 */
export function grpcServiceDefinition(desc: DescService): ServiceDefinition {
  return Object.fromEntries(
    desc.methods.map((method) => [
      method.localName,
      {
        path: methodPath(method),
        requestStream: method.methodKind === "bidi_streaming" || method.methodKind === "client_streaming",
        responseStream: method.methodKind === "bidi_streaming" || method.methodKind === "server_streaming",
        requestSerialize: asBuffer,
        requestDeserialize: asBuffer,
        responseSerialize: asBuffer,
        responseDeserialize: asBuffer,
      },
    ]),
  );
}

/** Wraps the bytes in a Buffer without copying them. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** The caller's verified certificate, or null without TLS. */
export function callerCertificate(
  call: Pick<ServerUnaryCall<Bytes, Bytes>, "getAuthContext">,
): Certificate | null {
  const raw = call.getAuthContext().sslPeerCertificate?.raw;
  return raw === undefined ? null : parsePeerCertificate(raw);
}
