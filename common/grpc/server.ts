import { setMaxListeners } from "node:events";
import type { EventEmitter } from "node:events";
import type { Readable } from "node:stream";
import {
  Metadata,
  ResponderBuilder,
  Server,
  ServerCredentials,
  ServerInterceptingCall,
  ServerListenerBuilder,
  logVerbosity,
  setLogVerbosity,
} from "@grpc/grpc-js";
import type {
  ServerInterceptingCallInterface,
  ServiceDefinition,
  StatusObject,
  ServerInterceptor,
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
  UntypedHandleCall,
  sendUnaryData,
} from "@grpc/grpc-js";
import type { DescMessage, DescMethod, DescService, Message } from "@bufbuild/protobuf";
import type { ListenConfig } from "../config/model.js";
import { ClusterduckError, messageOf } from "../errors.js";
import type { Logger } from "../logger.js";
import { assertMayListen } from "../tls/demand.js";
import { isOwnMade } from "../tls/certificate.js";
import { describeIdentity } from "../tls/identity.js";
import type { TlsSource } from "../tls/source.js";
import { LOOKING, describeCaller } from "../access.js";
import type { Caller } from "../access.js";
import { socketHint, socketPathsFor } from "../net/local-socket.js";
import { encodeAnswer } from "./answers.js";
import { authorise } from "./authorise.js";
import { USER_KEY, callerWithout, tokenOf } from "./caller.js";
import type { ReadToken, Way } from "./caller.js";
import { callerCertificate } from "./caller-identity.js";
import { healthOf } from "./health.js";
import type { BoundService, CallContext } from "./service.js";
import { methodPath } from "./service.js";
import { readRequest } from "./read-request.js";
import { RefusalLog } from "./refusals.js";
import { listenAtSocket } from "./socket-listener.js";
import type { SocketListener } from "./socket-listener.js";
import { statusFromError } from "./status.js";
import { listenTls } from "./tls-listener.js";
import type { TlsListener, Vouch } from "./tls-listener.js";
import { UnfinishedMessages } from "./unfinished-messages.js";
import { writeOne } from "./write-one.js";

export type GrpcServerOptions = {
  readonly listen: ListenConfig;
  readonly logger: Logger;
  readonly services: readonly BoundService[];
  /** Null or left out: none, and then it listens on loopback only. */
  readonly tls?: TlsSource | null;
  /**
   * Takes calls at a unix socket too, which stands for the port on this host. Without TLS the port then is only for
   * services that operators call, and whoever has no token is a guest to them. Default: no.
   */
  readonly hasSocket?: boolean;
  /** Whether a certificate that no authority has signed is as good as if one had. Left out: none is. */
  readonly vouchFor?: Vouch;
  /** Every agent has a connection here: with TLS, most of the files that the process may open are for this port. Default: no. */
  readonly isForFleet?: boolean;
  /** Left out: tokens are nothing here. */
  readonly readToken?: ReadToken;
  /** Told of every answer to a caller, in bytes. */
  readonly onSent?: (who: Caller, bytes: number) => void;
  /** Largest message taken, bytes. Default: 4 MiB. */
  readonly messageBytesMax?: number;
  /** An idle connection is asked whether it lives after this long, milliseconds. Default: 10 s. */
  readonly keepaliveMs?: number;
};

export type GrpcServer = {
  /** `host:port`, with the port that port 0 became. */
  readonly address: string;
  readonly port: number;
  /** Ends streams with STOPPING, lets other calls finish for `graceMs`, then cuts them off. */
  close(graceMs?: number): Promise<void>;
};

const MESSAGE_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Calls at one time over one connection. Each may hold a message that is almost complete; whoever has more to ask waits for an
 * answer, as HTTP/2 clients do by themselves.
 */
const STREAMS_MAX = 100;
const KEEPALIVE_MS = 10_000;
const GRACE_MS = 2_000;
const USER_MAX_CHARS = 64;

/**
 * Starts a gRPC server with a health service beside the given ones. With TLS every caller shows a certificate, and
 * each service takes those of its own callers only; the health service takes all.
 * @throws ClusterduckError LISTEN_FAILED when the address cannot be had, or is beyond loopback without TLS.
 */
export async function createGrpcServer(options: GrpcServerOptions): Promise<GrpcServer> {
  const { listen, logger } = options;
  const tls = options.tls ?? null;
  assertMayListen(listen, tls !== null);
  quietenGrpc();
  const stopping = new AbortController();
  // Every stream listens, and Node would take more than ten for a leak and say so.
  setMaxListeners(0, stopping.signal);
  let listener: TlsListener | null = null;
  let socket: SocketListener | null = null;
  const gates = {
    ...options,
    refusalOf: (peer: string) => listener?.refusalOf(peer) ?? null,
    admit: (peer: string) => listener?.admit(peer),
    // Whoever comes by the port while the socket is being made had better come again.
    isStarting: () => socket === null,
  };
  const server = makeServer(options, stopping.signal, tls === null ? "port" : "tls", gates);
  const local = options.hasSocket !== true ? null : makeServer(options, stopping.signal, "socket", gates);

  if (tls !== null) {
    const { vouchFor = () => false, isForFleet = false } = options;
    listener = await startTls(server, { listen, tls, logger, vouchFor, isForFleet });
  }
  const port = listener?.port ?? (await bind(server, listen));
  const address = hostPort(listen.host, port);
  if (local !== null) {
    try {
      socket = await listenAtSocket(
        local,
        socketPathsFor({ host: listen.host, port }),
        listen.controlGroup ?? null,
      );
    } catch (thrown) {
      if (tls === null) {
        server.forceShutdown();
        throw thrown;
      }
      // Certificates lead in as well.
      logger.warn("grpc.no_socket", { error: thrown });
    }
  }
  return {
    address,
    port,
    close: async (graceMs = GRACE_MS) => {
      stopping.abort(new ClusterduckError("STOPPING", `The server at ${address} is stopping`));
      socket?.close();
      listener?.close();
      await Promise.all([
        shutDown(server, graceMs, () => listener?.cut()),
        ...(local === null ? [] : [shutDown(local, graceMs, () => socket?.cut())]),
      ]);
    },
  };
}

function makeServer(options: GrpcServerOptions, stopping: AbortSignal, way: Way, gates: GateOptions): Server {
  const { logger, services } = options;
  const keepaliveMs = options.keepaliveMs ?? KEEPALIVE_MS;
  const server = new Server({
    "grpc.max_receive_message_length": options.messageBytesMax ?? MESSAGE_BYTES_MAX,
    "grpc.max_send_message_length": -1,
    "grpc.max_concurrent_streams": STREAMS_MAX,
    "grpc.keepalive_time_ms": keepaliveMs,
    "grpc.keepalive_timeout_ms": keepaliveMs,
    "grpc.enable_channelz": 0,
    interceptors: [gate(way, gates)],
  });
  for (const { desc, handlers } of [...services, healthOf(services)]) {
    const { readToken, onSent = () => undefined } = options;
    const serving = { logger, stopping, way, readToken, onSent };
    const implementation = desc.methods.map((method) => [
      method.localName,
      serve(method, handlers[method.localName], serving),
    ]);
    server.addService(
      grpcServiceDefinition(desc),
      Object.fromEntries(implementation) as Record<string, UntypedHandleCall>,
    );
  }
  return server;
}

function shutDown(server: Server, graceMs: number, cut: () => void): Promise<void> {
  return new Promise<void>((resolve) => {
    const timer = setTimeout(() => {
      server.forceShutdown();
      cut();
      // Not left to grpc-js: it waits for ever for a session that was just breaking off.
      resolve();
    }, graceMs);
    server.tryShutdown(() => {
      clearTimeout(timer);
      resolve();
    });
  });
}

async function startTls(server: Server, options: Parameters<typeof listenTls>[1]): Promise<TlsListener> {
  try {
    return await listenTls(server, options);
  } catch (thrown) {
    const { host, port } = options.listen;
    throw listenError(hostPort(host, port), thrown instanceof Error ? thrown : new Error(String(thrown)));
  }
}

type GateOptions = GrpcServerOptions & {
  /** Why a connection's certificate lets nobody in; null: it does. */
  readonly refusalOf: (peer: string) => ClusterduckError | null;
  /** A token has let it in instead. */
  readonly admit: (peer: string) => void;
  readonly isStarting: () => boolean;
};

/** Answers whoever may not call before anything of what it sends is read. */
function gate(way: Way, options: GateOptions): ServerInterceptor {
  const { services, logger, readToken } = options;
  const tls = options.tls ?? null;
  const refusalLog = new RefusalLog(logger);
  const callers = new Map<string, BoundService["callers"]>(
    services.map((service) => [service.desc.typeName, service.callers]),
  );
  const forSelf = new Set(
    services.flatMap(({ desc, forSelf: names }) =>
      desc.methods.filter(({ localName }) => names.includes(localName)).map(methodPath),
    ),
  );
  const refusalFor = (
    path: string,
    metadata: Metadata,
    call: ServerInterceptingCallInterface,
  ): ClusterduckError | null => {
    const service = path.split("/")[1] ?? "";
    const takes = callers.get(service) ?? null;
    if (takes === "anybody") return null;
    const isForOperators = takes?.includes("client") ?? true;
    const token = tokenOf(metadata);
    if (token !== null && readToken !== undefined && isForOperators) {
      const refusal = tokenRefusal(() => readToken(token, call.getPeer()));
      if (refusal === null) options.admit(call.getPeer());
      return refusal;
    }
    if (way === "port") {
      if (isForOperators || options.hasSocket !== true) return null;
      return options.isStarting() ? startingError() : atSocketOnly(service);
    }
    if (tls === null || way === "socket") return null;
    const stranger = options.refusalOf(call.getPeer());
    if (stranger !== null) return stranger;
    const caller = callerCertificate(call)?.identity ?? null;
    const denied = authorise({
      service,
      callers: takes,
      isForSelf: forSelf.has(path),
      caller,
      own: tls.material.identity,
    });
    if (denied === null) return null;
    const certificate = caller === null ? "none of ours" : describeIdentity(caller);
    refusalLog.tell(`${certificate} ${service}`, "tls.denied", {
      from: call.getPeer(),
      certificate,
      service,
      error: denied,
    });
    return denied;
  };
  const unfinished = new UnfinishedMessages();
  return (method, call) => {
    unfinished.watch(call);
    const listener = new ServerListenerBuilder()
      .withOnReceiveMetadata((metadata, next) => {
        const refusal = refusalFor(method.path, metadata, call);
        if (refusal === null) next(metadata);
        else call.sendStatus(grpcStatus(refusal));
      })
      .build();
    const responder = new ResponderBuilder().withStart((next) => next(listener)).build();
    return new ServerInterceptingCall(call, responder);
  };
}

function tokenRefusal(read: () => unknown): ClusterduckError | null {
  try {
    read();
    return null;
  } catch (thrown) {
    if (thrown instanceof ClusterduckError) return thrown;
    throw thrown;
  }
}

function startingError(): ClusterduckError {
  return new ClusterduckError("UNREACHABLE", "It is just starting");
}

function atSocketOnly(service: string): ClusterduckError {
  return new ClusterduckError(
    "PERMISSION_DENIED",
    `${service.split(".").at(-1) ?? service} cannot be called over a port without TLS, where everybody on this host could`,
    { hint: socketHint() },
  );
}

/** For whoever listens much later, and should say at once that it cannot. @throws ClusterduckError LISTEN_FAILED */
export async function assertCanListen(listen: ListenConfig): Promise<void> {
  const server = new Server();
  try {
    await bind(server, listen);
  } finally {
    server.forceShutdown();
  }
}

function bind(server: Server, listen: ListenConfig): Promise<number> {
  const address = hostPort(listen.host, listen.port);
  return new Promise((resolve, reject) => {
    server.bindAsync(address, ServerCredentials.createInsecure(), (error, port) => {
      if (error === null) resolve(port);
      else reject(listenError(address, error));
    });
  });
}

function listenError(address: string, cause: Error): ClusterduckError {
  const [why, hint] = /EADDRINUSE/.test(cause.message)
    ? ["the address is in use", "Stop the program that listens there, or configure another port"]
    : /EACCES/.test(cause.message)
      ? ["permission denied", "Ports below 1024 need a privilege; configure a higher one"]
      : /EADDRNOTAVAIL|ENOTFOUND|EAI_AGAIN/.test(cause.message)
        ? ["this host does not have that address", "Configure an address of this host"]
        : [messageOf(cause), "Configure another address"];
  return new ClusterduckError("LISTEN_FAILED", `Cannot listen on ${address}: ${why}`, { cause, hint });
}

function hostPort(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

type ServeOptions = {
  readonly logger: Logger;
  readonly stopping: AbortSignal;
  readonly way: Way;
  readonly readToken: ReadToken | undefined;
  readonly onSent: (who: Caller, bytes: number) => void;
};
type Bytes = Uint8Array;
type Init = Record<string, unknown>;

/** Our handler in the shape that grpc-js calls. */
function serve(method: DescMethod, handler: unknown, options: ServeOptions): UntypedHandleCall {
  switch (method.methodKind) {
    case "unary":
      return (call: ServerUnaryCall<Bytes, Bytes>, callback: sendUnaryData<Bytes>) => {
        const run = handler as (request: Message, context: CallContext) => Promise<Init>;
        const context = contextOf(call, options);
        // Settled inside: a rejection has become the callback's error.
        void Promise.resolve()
          .then(() => run(readRequest(method.input, call.request), context))
          .then((answer) => {
            const message = encode(method.output, answer);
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
      const message = encode(method.output, answer);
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
  { way, readToken }: ServeOptions,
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
      ? callerWithout(way, identity, { from, user })
      : { ...whoseToken(() => readToken(token, from)), from: way === "socket" ? "" : from };
  const context = { signal, caller: describeCaller(who), identity, who };
  if (certificate === null || identity === null) return context;
  // Whoever has made a certificate itself may have written anything into it.
  const certifiedHosts = isOwnMade(certificate) ? [] : [identity.name, ...certificate.hosts];
  return { ...context, certificate, certifiedHosts };
}

/** The gate has let it in; should it have ended since, it is nobody's. */
function whoseToken(read: () => Omit<Caller, "from">): Omit<Caller, "from"> {
  try {
    return read();
  } catch {
    return { ...LOOKING, name: "guest" };
  }
}

function fail(call: Responding, thrown: unknown, method: DescMethod, options: ServeOptions): void {
  call.emit("error", statusOf(thrown, method, options));
}

function statusOf(thrown: unknown, method: DescMethod, options: ServeOptions): Error & { code: number } {
  const isExpected = thrown instanceof ClusterduckError;
  if (!isExpected) options.logger.error("grpc.handler_failed", { method: method.name, error: thrown });
  const error = isExpected
    ? thrown
    : new ClusterduckError(
        "COMMAND_FAILED",
        `${method.name} failed inside the server: ${messageOf(thrown)}`,
        {
          hint: "The server's log has the details",
        },
      );
  return Object.assign(new Error(error.message), grpcStatus(error));
}

function grpcStatus(error: ClusterduckError): StatusObject {
  const { trailers, ...status } = statusFromError(error);
  return { ...status, metadata: Metadata.fromHttp2Headers(trailers) };
}

function encode(desc: DescMessage, init: Init): Buffer {
  return asBuffer(encodeAnswer(desc, init));
}

/**
 * What grpc-js wants to know of a service. Messages pass as bytes: they are decoded where a malformed one
 * can be answered with words, not inside grpc-js, which says only that it failed.
 */
function grpcServiceDefinition(desc: DescService): ServiceDefinition {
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

/** grpc-js also prints what it throws; we log it once, as our own event, unless somebody asked for its trace. */
function quietenGrpc(): void {
  if (process.env["GRPC_VERBOSITY"] === undefined) setLogVerbosity(logVerbosity.NONE);
}

/** Without a copy. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function asBytes(buffer: Buffer): Uint8Array {
  return buffer;
}
