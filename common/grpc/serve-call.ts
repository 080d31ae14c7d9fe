/** From grpc-js's calls to our handlers, and back. */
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
import { ClusterduckError, messageOf } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { isOwnMade } from "../tls/certificate.js";
import { GUEST_GRANT, describeCaller } from "../auth/roles.js";
import type { Caller } from "../auth/roles.js";
import { encodeResponse, encodeInSlices } from "./encode-response.js";
import { USER_KEY, callerWithoutToken, tokenOf } from "./caller.js";
import type { TokenAuthenticator, CallTransport } from "./caller.js";
import { untriedSocket } from "./plain-port.js";
import { callerCertificate } from "./caller-identity.js";
import type { HeldMessages } from "./held-messages.js";
import type { CallContext } from "./service.js";
import { methodPath } from "./service.js";
import { readRequest } from "./read-request.js";
import { statusFromError } from "./status.js";
import { writeOne } from "./write-one.js";

const USER_MAX_CHARS = 64;

export type ServeOptions = {
  readonly logger: Logger;
  readonly stopping: AbortSignal;
  readonly way: CallTransport;
  readonly readToken: TokenAuthenticator | undefined;
  readonly socketPath?: (() => string | null) | undefined;
  readonly onSent: (who: Caller, bytes: number) => void;
  readonly held: Pick<HeldMessages, "onStream">;
  /** Takes streams in both directions as they are, in place of their handlers. */
  readonly onCall?: ((call: RawCall) => void) | undefined;
};

/** A call whose messages are bytes. */
export type RawCall = {
  readonly stream: ServerDuplexStream<Bytes, Bytes>;
  readonly context: CallContext;
  readonly fail: (error: ClusterduckError) => void;
};

type Bytes = Uint8Array;
type Init = Record<string, unknown>;

/** Our handler in the shape that grpc-js calls. */
export function serve(method: DescMethod, handler: unknown, options: ServeOptions): UntypedHandleCall {
  switch (method.methodKind) {
    case "unary":
      return (call: ServerUnaryCall<Bytes, Bytes>, callback: sendUnaryData<Bytes>) => {
        const run = handler as (request: Message, context: CallContext) => Promise<Init>;
        const context = contextOf(call, options);
        // Settled inside: a rejection has become the callback's error.
        void Promise.resolve()
          .then(() => run(readRequest(method.input, call.request), context))
          .then(async (answer) => {
            const message = asBuffer(await encodeInSlices(method.output, answer));
            options.onSent(context.who, message.length);
            callback(null, message);
          })
          .catch((thrown: unknown) => callback(statusOf(thrown, method, options)));
      };
    case "server_streaming":
      return (call: ServerWritableStream<Bytes, Bytes>) => {
        const run = handler as (request: Message, context: CallContext) => AsyncIterable<Init>;
        void respond(call, method, options, (context) =>
          run(readRequest(method.input, call.request), context),
        );
      };
    case "bidi_streaming":
      return (call: ServerDuplexStream<Bytes, Bytes>) => {
        options.held.onStream(call);
        if (options.onCall !== undefined) {
          const context = contextOf(call, options);
          return options.onCall({
            stream: call,
            context,
            fail: (error) => fail(call, error, method, options),
          });
        }
        const run = handler as (
          requests: AsyncIterable<Message>,
          context: CallContext,
        ) => AsyncIterable<Init>;
        void respond(call, method, options, (context) =>
          run(requestsOf(call, method, context.signal), context),
        );
      };
    case "client_streaming":
      throw new Error(`Method ${method.name}: client streaming is not used here`);
  }
}

type Responding = ServerWritableStream<Bytes, Bytes> | ServerDuplexStream<Bytes, Bytes>;

/** Writes what the handler yields, one message at a time, then the status. Never throws. */
async function respond(
  call: Responding,
  method: DescMethod,
  options: ServeOptions,
  run: (context: CallContext) => AsyncIterable<Init>,
): Promise<void> {
  // Not AbortSignal.any: Node 20 remembers every signal that ever came of one that stays.
  const ending = new AbortController();
  if (options.stopping.aborted) ending.abort(options.stopping.reason);
  const context = contextOf(call, options, ending);
  const { signal } = context;
  const stop = () => {
    fail(call, options.stopping.reason, method, options);
    ending.abort(options.stopping.reason);
  };
  options.stopping.addEventListener("abort", stop, { once: true });
  try {
    for await (const answer of run(context)) {
      if (signal.aborted) break;
      const message = asBuffer(encodeResponse(method.output, answer));
      options.onSent(context.who, message.length);
      await writeOne(call, message, signal);
    }
    if (!signal.aborted) call.end();
  } catch (thrown) {
    if (!signal.aborted) fail(call, thrown, method, options);
  } finally {
    options.stopping.removeEventListener("abort", stop);
  }
}

/** Ends quietly when the caller goes away: the context's signal tells that. */
async function* requestsOf(
  call: ServerDuplexStream<Bytes, Bytes>,
  method: DescMethod,
  signal: AbortSignal,
): AsyncGenerator<Message> {
  try {
    // Leaving the loop must not destroy the call: a status has to follow.
    for await (const bytes of (call as Readable).iterator({ destroyOnReturn: false })) {
      yield readRequest(method.input, bytes as Bytes);
    }
  } catch (thrown) {
    if (!signal.aborted) throw thrown;
  }
}

function contextOf(
  call: ServerUnaryCall<Bytes, Bytes> | Responding,
  { way, readToken, socketPath }: ServeOptions,
  controller = new AbortController(),
): CallContext {
  (call as EventEmitter).once("cancelled", () => controller.abort());
  if (call.cancelled) controller.abort();
  const { signal } = controller;
  const from = call.getPeer();
  const token = readToken === undefined ? null : tokenOf(call.metadata);
  // A token may come over a connection whose certificate nobody has signed.
  const certificate = token === null ? callerCertificate(call) : null;
  const identity = certificate?.identity ?? null;
  const user = String(call.metadata.get(USER_KEY)[0] ?? "unknown").slice(0, USER_MAX_CHARS);
  const who =
    token === null || readToken === undefined
      ? callerWithoutToken(way, identity, { from, user })
      : { ...whoseToken(() => readToken(token, from)), from: way === "socket" ? "" : from };
  const context = { signal, caller: describeCaller(who), identity, who };
  if (way === "port" && token === null)
    return { ...context, untriedSocket: untriedSocket(call.metadata, socketPath?.() ?? null) };
  if (certificate === null || identity === null) return context;
  // Whoever has made a certificate itself may have written anything into it.
  const certifiedHosts = isOwnMade(certificate) ? [] : [identity.name, ...certificate.hosts];
  const { fingerprint, notBeforeMs, notAfterMs } = certificate;
  return { ...context, certificate: { fingerprint, notBeforeMs, notAfterMs }, certifiedHosts };
}

/** The gate has let it in; should it have ended since, it is nobody's. */
function whoseToken(read: () => Omit<Caller, "from">): Omit<Caller, "from"> {
  try {
    return read();
  } catch {
    return { ...GUEST_GRANT, name: "guest" };
  }
}

function fail(call: Responding, thrown: unknown, method: DescMethod, options: ServeOptions): void {
  call.emit("error", statusOf(thrown, method, options));
}

function statusOf(thrown: unknown, method: DescMethod, options: ServeOptions): Error & { code: number } {
  const error = errorForCaller(thrown, method, options.logger);
  return Object.assign(new Error(error.message), grpcStatus(error));
}

/** What a handler has thrown, as its caller hears of it. A bug is logged. */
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
 * What grpc-js wants to know of a service. Messages pass as bytes: they are decoded where a malformed one
 * can be answered with words, not inside grpc-js, which says only that it failed.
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
        requestDeserialize: asBytes,
        responseSerialize: asBuffer,
        responseDeserialize: asBytes,
      },
    ]),
  );
}

/** Without a copy. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function asBytes(buffer: Buffer): Uint8Array {
  return buffer;
}
