/**
 * A gRPC client built on node:http2, because loading @grpc/grpc-js would more than double duckctl's run time.
 * Source: https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md
 */
import { constants } from "node:http2";
import type { ClientHttp2Session, ClientHttp2Stream, IncomingHttpHeaders } from "node:http2";
import type { DescMessage, DescMethod, DescService, Message } from "@bufbuild/protobuf";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { systemClock } from "../async/clock.js";
import { ClusterduckError } from "../errors.js";
import type { TlsSource } from "../tls/source.js";
import { HOLDER_KEY, USER_KEY } from "./caller.js";
import { invokingUser } from "../system/current-user.js";
import { GrpcConnection } from "./connection.js";
import type { GrpcConnectionOptions } from "./connection.js";
import type { CallOptions, ServiceClient } from "./service.js";
import { methodPath } from "./service.js";
import { errorFromStatus, statusFromHeaders } from "./status.js";
import type { GrpcStatus } from "./status.js";
import {
  explainPlaintext,
  explainTls,
  unverifiedConnector,
  tlsConnector,
  caOnlyConnector,
} from "./sockets/tls-connector.js";
import { TransportError } from "./transport-error.js";
import { explainWrongPort } from "./sockets/wrong-port.js";

export type GrpcClientOptions = GrpcConnectionOptions & {
  /** The largest response accepted. Default: 16 MiB, because responses list whole clusters. */
  readonly messageBytesMax?: number;
  /** The client certificate and CA for mutual TLS. Null or omitted for no client certificate. */
  readonly tls?: TlsSource | null;
  /** With TLS, the coordinator id that the server's certificate must have. Default: any coordinator. */
  readonly member?: string;
  /** With TLS, the ALPN protocols to offer in addition to HTTP/2. */
  readonly protocols?: readonly string[];
  /** An access token. It takes precedence over the certificate. */
  readonly token?: string;
  /**
   * For TLS without a client certificate: the CA to trust, in PEM. Null skips verification, so responses are untrusted.
   */
  readonly authority?: string | null;
  /** The metadata of each call to a third-party server. */
  readonly headers?: () => Readonly<Record<string, string>>;
};

export type GrpcClient<S extends DescService> = {
  readonly call: ServiceClient<S>;
  /** The hex SHA-256 of the last server certificate seen. Empty without TLS or before the first call. */
  serverFingerprint(): string;
  /**
   * Aborts when either side has a new certificate. The connection is closed when the old one expires or its CA is
   * removed, so a long-lived caller should move to a new client.
   */
  readonly outdated: AbortSignal;
  /** Checks now whether the connection works, instead of at the next keepalive interval. */
  ping(): void;
  /** Closes the connection and cancels the calls in flight. */
  close(): void;
};

const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;
/** The grpc-timeout header allows eight digits. */
const TIMEOUT_MS_MAX = 99_999_999;

/**
 * Creates a typed client for one service. It connects at the first call and never retries. A refused connection fails
 * immediately with UNREACHABLE, an untrusted certificate with UNAUTHENTICATED, and a certificate with the wrong role
 * with PERMISSION_DENIED.
 * @param address `host:port`, `[v6]:port` or `unix:/path`.
 */
export function createGrpcClient<S extends DescService>(
  desc: S,
  address: string,
  options: GrpcClientOptions = {},
): GrpcClient<S> {
  const tls = options.tls ?? null;
  const { authority } = options;
  const outdated = new AbortController();
  const connector =
    tls !== null
      ? tlsConnector(address, tls, options.member, options.protocols, () => outdated.abort())
      : authority === undefined
        ? null
        : authority === null
          ? unverifiedConnector()
          : caOnlyConnector(address, authority);
  const connection = new GrpcConnection(address, { ...options, open: connector?.open ?? options.open });
  const server: Server = {
    address,
    connection,
    messageBytesMax: options.messageBytesMax ?? MESSAGE_BYTES_MAX,
    headers:
      options.headers ??
      always({
        ...(connector === null ? { [USER_KEY]: invokingUser() } : {}),
        ...(tls === null ? {} : { [HOLDER_KEY]: tls.material.identity.name }),
        ...(options.token === undefined ? {} : { authorization: `Bearer ${options.token}` }),
      }),
    errorOf: (thrown, isSent) => {
      const error = explainWrongPort(errorFromStatus(thrown, address, isSent), {
        address,
        service: desc.typeName,
      });
      return tls === null ? explainPlaintext(error, address) : explainTls(error, address, tls);
    },
  };
  const stubs = desc.methods.map((method) => [method.localName, methodStub(server, method)]);
  return {
    call: Object.fromEntries(stubs) as ServiceClient<S>,
    serverFingerprint: () => connector?.serverFingerprint() ?? "",
    outdated: outdated.signal,
    ping: () => connection.ping(),
    close: () => connection.close(),
  };
}

function always<Value>(value: Value): () => Value {
  return () => value;
}

type MessageFields = Record<string, unknown>;

type Server = {
  readonly address: string;
  readonly connection: GrpcConnection;
  readonly messageBytesMax: number;
  readonly headers: () => Readonly<Record<string, string>>;
  readonly errorOf: (thrown: unknown, isSent: boolean) => ClusterduckError;
};

function methodStub(server: Server, method: DescMethod): unknown {
  switch (method.methodKind) {
    case "unary":
      return async (request: MessageFields, options?: CallOptions) => {
        let last: Message | null = null;
        // Read to the end, because the status comes last.
        for await (const response of makeCall(server, method, once(request), options)) last = response;
        return last ?? create(method.output);
      };
    case "server_streaming":
      return (request: MessageFields, options?: CallOptions) =>
        makeCall(server, method, once(request), options);
    case "bidi_streaming":
      return (requests: AsyncIterable<MessageFields>, options?: CallOptions) =>
        makeCall(server, method, requests, options);
    case "client_streaming":
      throw new Error(`Method ${method.name}: client streaming is not used here`);
  }
}

async function* once(request: MessageFields): AsyncGenerator<MessageFields> {
  yield request;
}

/** Makes a call and yields its responses. Leaving the loop cancels the call. */
async function* makeCall(
  server: Server,
  method: DescMethod,
  requests: AsyncIterable<MessageFields>,
  { signal, timeoutMs }: CallOptions = {},
): AsyncGenerator<Message> {
  const { address, connection, errorOf } = server;
  if (signal?.aborted === true) throw cancelled(address, signal);
  let stream: ClientHttp2Stream | null = null;
  let status: GrpcStatus | null = null;
  // The error to throw once the call is cancelled or has timed out.
  let abandoned = null as ClusterduckError | null;
  let stopConnecting: (error: ClusterduckError) => void;
  const abandon = (error: ClusterduckError): void => {
    abandoned ??= error;
    if (stream === null) stopConnecting(error);
    else endCall(stream, error);
  };
  // The stream of an abandoned call stays open until the next turn of the event loop, but must carry no more messages.
  const throwIfAbandoned = (): void => {
    if (abandoned !== null) throw abandoned;
  };
  // A server may reset a call that it has refused, so prefer its status.
  const failureOf = (thrown: unknown) =>
    thrown instanceof ClusterduckError ? thrown : errorOf(status ?? thrown, stream !== null);
  const cancel = () => abandon(cancelled(address, signal));
  signal?.addEventListener("abort", cancel, { once: true });
  const expire = () => {
    const isSent = stream !== null;
    const message = isSent ? `No response from ${address} in time` : `Timed out connecting to ${address}`;
    abandon(new TransportError("TIMED_OUT", message, { isSent, reason: "silent" }));
  };
  const cancelDeadline = timeoutMs === undefined ? null : systemClock.deadline(timeoutMs, expire);
  try {
    const session = await new Promise<ClientHttp2Session>((resolve, reject) => {
      stopConnecting = reject;
      connection.session().then(resolve, reject);
    });
    throwIfAbandoned();
    const call = (stream = session.request({
      ":method": "POST",
      ":path": methodPath(method),
      "content-type": "application/grpc",
      te: "trailers",
      ...server.headers(),
      ...(timeoutMs === undefined
        ? {}
        : { "grpc-timeout": `${Math.min(Math.ceil(timeoutMs), TIMEOUT_MS_MAX)}m` }),
    }));
    // The status is in the trailers, or in the headers of a trailers-only response.
    const onHeaders = (headers: IncomingHttpHeaders) => void (status ??= statusFromHeaders(headers));
    call.on("response", onHeaders).on("trailers", onHeaders);
    writeAll(call, method, requests, throwIfAbandoned).catch((thrown: unknown) => abandon(failureOf(thrown)));
    for await (const bytes of readMessages(call, server)) {
      throwIfAbandoned();
      yield decode(method.output, bytes, address);
    }
    throwIfAbandoned();
    const ended = status as GrpcStatus | null;
    if (ended?.code !== "OK") throw errorOf(ended ?? new Error("Connection dropped"), true);
  } catch (thrown) {
    throw abandoned ?? failureOf(thrown);
  } finally {
    cancelDeadline?.();
    signal?.removeEventListener("abort", cancel);
    if (stream !== null) endCall(stream);
  }
}

function endCall(call: ClientHttp2Stream, reason?: Error): void {
  // Ignore errors after the call has ended.
  call.on("error", () => undefined);
  // A stream that both sides have ended closes by itself. Resetting it anyway would trip the server's rapid reset
  // protection (CVE-2023-44487) after about a thousand calls.
  if (reason === undefined && call.readableEnded && call.writableFinished) return;
  // The caller may have resumed inside the callback of a frame. In Node.js 20 to 24, a reset first sends all queued
  // frames, which can free the stream that is being processed.
  setImmediate(() => {
    if (!call.closed) call.close(constants.NGHTTP2_CANCEL);
    call.destroy(reason);
  });
}

/** Writes requests with back pressure. Rejects with an error from `requests`. */
async function writeAll(
  call: ClientHttp2Stream,
  method: DescMethod,
  requests: AsyncIterable<MessageFields>,
  throwIfAbandoned: () => void,
): Promise<void> {
  const iterator = requests[Symbol.asyncIterator]();
  // Release the producer, which may be waiting for its next message.
  call.once("close", () => void iterator.return?.().catch(() => undefined));
  for (;;) {
    const next = await iterator.next();
    throwIfAbandoned();
    if (call.destroyed) return;
    if (next.done === true) break;
    await new Promise((resolve) => void call.write(encode(method.input, next.value), resolve));
    if (call.destroyed) return;
  }
  call.end();
}

/** Each message is prefixed with a one-byte compression flag and a four-byte length. */
const PREFIX_BYTES = 5;

/** Splits the stream into messages. @throws ClusterduckError INVALID_ARGUMENT if a length exceeds the limit. */
async function* readMessages(
  call: ClientHttp2Stream,
  { address, messageBytesMax }: Server,
): AsyncGenerator<Buffer> {
  let parts: Buffer[] = [];
  let bufferedBytes = 0;
  let neededBytes = PREFIX_BYTES;
  for await (const chunk of call.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    parts.push(chunk);
    bufferedBytes += chunk.length;
    while (bufferedBytes >= neededBytes) {
      const [first = chunk] = parts;
      const bytes = parts.length === 1 ? first : Buffer.concat(parts);
      const length = bytes.readUInt32BE(1);
      if (length > messageBytesMax) {
        throw new ClusterduckError(
          "INVALID_ARGUMENT",
          `A message from ${address} is too large: ${length} bytes, the limit is ${messageBytesMax}`,
        );
      }
      const next = PREFIX_BYTES + length;
      if (bufferedBytes < next) {
        [parts, neededBytes] = [[bytes], next];
        break;
      }
      yield bytes.subarray(PREFIX_BYTES, next);
      [parts, neededBytes] = [[bytes.subarray(next)], PREFIX_BYTES];
      bufferedBytes -= next;
    }
  }
}

function cancelled(address: string, signal: AbortSignal | undefined): ClusterduckError {
  if (signal?.reason instanceof ClusterduckError) return signal.reason;
  return new ClusterduckError("STOPPING", `The call to ${address} was cancelled`, { cause: signal?.reason });
}

function decode(desc: DescMessage, bytes: Uint8Array, address: string): Message {
  try {
    return fromBinary(desc, bytes);
  } catch (cause) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `Cannot read a ${desc.name} from ${address}: the message is malformed`,
      {
        cause,
        hint: "Check that both programs have the same version",
      },
    );
  }
}

function encode(desc: DescMessage, init: MessageFields): Buffer {
  const message = toBinary(desc, create(desc, init));
  const bytes = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
  bytes.writeUInt8(0);
  bytes.writeUInt32BE(message.length, 1);
  bytes.set(message, PREFIX_BYTES);
  return bytes;
}
