/**
 * gRPC's client side over Node's own HTTP/2. People wait for duckctl, and @grpc/grpc-js takes longer to load than all
 * else that it does. Source: https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md
 */
import { constants } from "node:http2";
import type { ClientHttp2Stream, IncomingHttpHeaders } from "node:http2";
import type { Socket } from "node:net";
import type { DescMessage, DescMethod, DescService, Message } from "@bufbuild/protobuf";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { systemClock } from "../async/clock.js";
import { ClusterduckError } from "../errors.js";
import type { Address } from "../model/address.js";
import type { TlsSource } from "../tls/source.js";
import { USER_KEY } from "./caller.js";
import { askingUser } from "../net/user-name.js";
import { Connection } from "./connection.js";
import type { CallOptions, ServiceClient } from "./service.js";
import { methodPath } from "./service.js";
import { errorFromStatus, statusFromHeaders } from "./status.js";
import type { Status } from "./status.js";
import {
  explainPlain,
  explainTls,
  strangerConnector,
  tlsConnector,
  trustingConnector,
} from "./tls-connector.js";
import { TransportError } from "./transport-error.js";
import { writeOne } from "./write-one.js";
import { explainWrongPort } from "./wrong-port.js";

export type GrpcClientOptions = {
  /** Largest message taken, bytes. Default: 16 MiB, as answers list whole clusters. */
  readonly messageBytesMax?: number;
  /** A connection is asked whether it lives this often, milliseconds. Default: 10 s. */
  readonly keepaliveMs?: number;
  /** Calls that have waited this long for a connection fail, and the next one begins anew, milliseconds. Default: 5 s. */
  readonly connectMs?: number;
  /** The same from when the server's host has taken the connection. Left out: `connectMs` is for all of it. */
  readonly handshakeMs?: number;
  /** Null or left out: without TLS. */
  readonly tls?: TlsSource | null;
  /** With TLS: the one member that the server may be, by its certificate's name. Left out: any member of the tier. */
  readonly member?: string;
  /** With TLS: what is offered by ALPN beside HTTP/2. */
  readonly protocols?: readonly string[];
  /** An access token, which says who calls and counts before any certificate. */
  readonly token?: string;
  /** Without a certificate: whom to trust, as a PEM text; null: nobody, so that no answer may be believed. Left out: without TLS. */
  readonly authority?: string | null;
  /** For a server that is none of ours: begins to connect, with TLS. */
  readonly open?: (address: Address) => Socket;
  /** For such a server: what each call says beside its message. */
  readonly headers?: () => Readonly<Record<string, string>>;
};

export type GrpcClient<S extends DescService> = {
  readonly call: ServiceClient<S>;
  /** SHA-256 of the server's certificate as it was seen last, hexadecimal; empty without TLS, or before any call. */
  serverFingerprint(): string;
  /** Ends its calls, too. */
  close(): void;
};

const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;
const KEEPALIVE_MS = 10_000;
/** A handshake between hosts that have much else to do takes a second or two. */
const CONNECT_MS = 5_000;
/** The protocol has eight digits for it. */
const TIMEOUT_MS_MAX = 99_999_999;

/**
 * A typed client of one service. It connects at the first call; a call to an address where nobody listens
 * fails at once with UNREACHABLE, and trying again is the caller's decision. With TLS, a certificate that one of
 * the two ends does not take is UNAUTHENTICATED, and one of the wrong kind PERMISSION_DENIED.
 * @param address `host:port`, `[v6]:port` or `unix:/path`.
 */
export function createGrpcClient<S extends DescService>(
  desc: S,
  address: string,
  options: GrpcClientOptions = {},
): GrpcClient<S> {
  const tls = options.tls ?? null;
  const { authority } = options;
  const connector =
    tls !== null
      ? tlsConnector(address, tls, options.member, options.protocols)
      : authority === undefined
        ? null
        : authority === null
          ? strangerConnector()
          : trustingConnector(address, authority);
  const open = connector?.open ?? options.open;
  const connection = new Connection(address, {
    connectMs: options.connectMs ?? CONNECT_MS,
    handshakeMs: options.handshakeMs,
    keepaliveMs: options.keepaliveMs ?? KEEPALIVE_MS,
    ...(open === undefined ? {} : { open }),
  });
  const server: Server = {
    address,
    connection,
    messageBytesMax: options.messageBytesMax ?? MESSAGE_BYTES_MAX,
    headers:
      options.headers ??
      always({
        ...(connector === null ? { [USER_KEY]: askingUser() } : {}),
        ...(options.token === undefined ? {} : { authorization: `Bearer ${options.token}` }),
      }),
    errorOf: (thrown, isSent) => {
      const error = explainWrongPort(errorFromStatus(thrown, address, isSent), {
        address,
        service: desc.typeName,
      });
      return tls === null ? explainPlain(error, address) : explainTls(error, address, tls);
    },
  };
  const callers = desc.methods.map((method) => [method.localName, caller(server, method)]);
  return {
    call: Object.fromEntries(callers) as ServiceClient<S>,
    serverFingerprint: () => connector?.serverFingerprint() ?? "",
    close: () => connection.close(),
  };
}

function always<Value>(value: Value): () => Value {
  return () => value;
}

type Init = Record<string, unknown>;

type Server = {
  readonly address: string;
  readonly connection: Connection;
  readonly messageBytesMax: number;
  readonly headers: () => Readonly<Record<string, string>>;
  /** What a call threw, in our words. */
  readonly errorOf: (thrown: unknown, isSent: boolean) => ClusterduckError;
};

function caller(server: Server, method: DescMethod): unknown {
  switch (method.methodKind) {
    case "unary":
      return async (request: Init, options?: CallOptions) => {
        let last: Message | null = null;
        // To its end, as only that tells whether it succeeded.
        for await (const answer of answersOf(server, method, once(request), options)) last = answer;
        return last ?? create(method.output);
      };
    case "server_streaming":
      return (request: Init, options?: CallOptions) => answersOf(server, method, once(request), options);
    case "bidi_streaming":
      return (requests: AsyncIterable<Init>, options?: CallOptions) =>
        answersOf(server, method, requests, options);
    case "client_streaming":
      throw new Error(`Method ${method.name}: client streaming is not used here`);
  }
}

async function* once(request: Init): AsyncGenerator<Init> {
  yield request;
}

/** Makes a call and reads its answers one by one; leaving the loop cancels it. */
async function* answersOf(
  server: Server,
  method: DescMethod,
  requests: AsyncIterable<Init>,
  { signal, timeoutMs }: CallOptions = {},
): AsyncGenerator<Message> {
  const { address, connection, errorOf } = server;
  if (signal?.aborted === true) throw cancelled(address, signal);
  let stream: ClientHttp2Stream | null = null;
  let status: Status | null = null;
  // Aborts with the reason why nobody waits for the call any more.
  const over = new AbortController();
  const cancel = () => over.abort(cancelled(address, signal));
  signal?.addEventListener("abort", cancel, { once: true });
  const expire = () => {
    const isSent = stream !== null;
    const message = isSent ? `No response from ${address} in time` : `Timed out connecting to ${address}`;
    over.abort(new TransportError("TIMED_OUT", message, { isSent, reason: "silent" }));
  };
  const cancelDeadline = timeoutMs === undefined ? null : systemClock.deadline(timeoutMs, expire);
  try {
    const session = await unlessAborted(connection.session(), over.signal);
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
    // The status stands in the trailers, or in the first headers where nothing else comes.
    const onHeaders = (headers: IncomingHttpHeaders) => void (status ??= statusFromHeaders(headers));
    call.on("response", onHeaders).on("trailers", onHeaders);
    over.signal.addEventListener("abort", () => end(call, over.signal.reason));
    void writeAll(call, method, requests);
    for await (const bytes of messagesOf(call, server)) yield decode(method.output, bytes, address);
    const ended = status as Status | null;
    if (ended?.code !== "OK") throw errorOf(ended ?? new Error("Connection dropped"), true);
  } catch (thrown) {
    if (over.signal.aborted) throw over.signal.reason as ClusterduckError;
    // A server may break off the call that it has refused.
    throw thrown instanceof ClusterduckError ? thrown : errorOf(status ?? thrown, stream !== null);
  } finally {
    cancelDeadline?.();
    signal?.removeEventListener("abort", cancel);
    if (stream !== null) end(stream);
  }
}

function unlessAborted<Value>(promise: Promise<Value>, signal: AbortSignal): Promise<Value> {
  return new Promise((resolve, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason as Error), { once: true });
    promise.then(resolve, reject);
  });
}

function end(call: ClientHttp2Stream, reason?: unknown): void {
  // Nobody waits for what it reports after its end.
  call.on("error", () => undefined);
  // One that both sides have ended closes by itself. To reset it all the same would be a message more for each call, and a
  // server breaks off the connection after some thousand of them, which it takes for an attack (CVE-2023-44487).
  if (reason === undefined && call.readableEnded && call.writableFinished) return;
  if (!call.closed) call.close(constants.NGHTTP2_CANCEL);
  call.destroy(reason as Error | undefined);
}

/** Writes requests one at a time, so that the peer's pace is ours. A failure of `requests` ends the call. */
async function writeAll(
  call: ClientHttp2Stream,
  method: DescMethod,
  requests: AsyncIterable<Init>,
): Promise<void> {
  const iterator = requests[Symbol.asyncIterator]();
  const ended = new AbortController();
  call.once("close", () => {
    ended.abort();
    // The writer waits for its own next message; when the call is over, it must not wait for ever.
    void iterator.return?.().catch(() => undefined);
  });
  try {
    for (;;) {
      const next = await iterator.next();
      if (ended.signal.aborted) return;
      if (next.done === true) break;
      await writeOne(call, encode(method.input, next.value), ended.signal);
    }
    call.end();
  } catch (thrown) {
    end(call, thrown);
  }
}

/** What stands before each message: a byte that tells whether it is compressed, and its length in four. */
const PREFIX_BYTES = 5;

/** @throws ClusterduckError INVALID_ARGUMENT for a message above the limit, before it is read. */
async function* messagesOf(
  call: ClientHttp2Stream,
  { address, messageBytesMax }: Server,
): AsyncGenerator<Buffer> {
  let parts: Buffer[] = [];
  let held = 0;
  let wanted = PREFIX_BYTES;
  for await (const chunk of call.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    parts.push(chunk);
    held += chunk.length;
    while (held >= wanted) {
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
      if (held < next) {
        [parts, wanted] = [[bytes], next];
        break;
      }
      yield bytes.subarray(PREFIX_BYTES, next);
      [parts, wanted] = [[bytes.subarray(next)], PREFIX_BYTES];
      held -= next;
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

function encode(desc: DescMessage, init: Init): Buffer {
  const message = toBinary(desc, create(desc, init));
  const bytes = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
  bytes.writeUInt8(0);
  bytes.writeUInt32BE(message.length, 1);
  bytes.set(message, PREFIX_BYTES);
  return bytes;
}
