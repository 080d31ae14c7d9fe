import type { Socket } from "node:net";
import { memoizeByObject } from "../../../common/memoize.js";
import { ensureAbortHandler } from "../abort-handler.js";
import { closedError } from "../socket-errors.js";
import { HttpResponseParser } from "./response-parser.js";
import { KEEP_ALIVE_MARGIN_MS } from "./connection.js";
import type { ConnectionOptions, HttpConnection, HttpRequest } from "./connection.js";
import { ExchangeState } from "./exchange.js";
import type { BodyLimits, ExchangeResult } from "./exchange.js";
import { codeOf } from "./http-errors.js";

type PendingRequest = {
  readonly request: HttpRequest;
  readonly state: ExchangeState;
  readonly parser: HttpResponseParser;
};

/** A minimal HTTP/1.1 client for checks: one request at a time, without a queue, pool or retries. */
export class Http1Connection implements HttpConnection {
  readonly #options: ConnectionOptions;
  isClosed = false;
  /** Aborts the connection attempt in flight. */
  #connecting: AbortController | null = null;
  #socket: Socket | null = null;
  #pending: PendingRequest | null = null;
  responseCount = 0;
  connectCount = 0;
  /** When the server's Keep-Alive timeout expires, in monotonic milliseconds. Null if it sent none. */
  #keepAliveUntilMs: number | null = null;
  certificateEndMs: number | null = null;

  constructor(options: ConnectionOptions) {
    this.#options = options;
  }

  exchange(request: HttpRequest, limits: BodyLimits, signal: AbortSignal): Promise<ExchangeResult> {
    return new Promise((resolve) => {
      const abort = ensureAbortHandler(signal);
      const state = new ExchangeState(limits, (exchange) => {
        abort.handle = null;
        this.#pending = null;
        if (exchange.kind === "answered") this.responseCount++;
        else this.#destroySocket();
        const isIncomplete =
          exchange.kind === "aborted" || (exchange.kind === "answered" && exchange.isTruncated);
        if (isIncomplete) this.close();
        resolve(exchange);
      });
      if (signal.aborted) return state.abort();
      if (this.isClosed) return state.fail(stoppedError(), false);
      abort.handle = () => state.abort();
      this.#start(request, state);
    });
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#connecting?.abort(stoppedError());
    this.#destroySocket();
    this.#pending?.state.fail(stoppedError(), this.#pending.parser.hasStarted);
  }

  #start(request: HttpRequest, state: ExchangeState): void {
    const parser = new HttpResponseParser(request.method, {
      onHead: (head, keepAliveMs) => {
        this.#keepAliveUntilMs =
          keepAliveMs === null ? null : this.#options.clock.monotonicMs() + keepAliveMs;
        state.onHead(head);
      },
      onBody: (bytes) => state.onBody(bytes),
      onEnd: (isReusable) => {
        if (!isReusable) this.#destroySocket();
        state.end();
      },
    });
    const pending = { request, state, parser };
    this.#pending = pending;
    // Near its Keep-Alive timeout, the server may close the socket while the request is in transit.
    if (this.#socket !== null && this.#isKeepAliveExpiring()) this.#destroySocket();
    if (this.#socket !== null) return this.#send(this.#socket, pending);
    this.#connect().then(
      (socket) => {
        if (this.#pending === pending) this.#send(socket, pending);
        else this.#destroySocket();
      },
      (error: unknown) => {
        if (this.#pending === pending) state.fail(error, false);
      },
    );
  }

  #send(socket: Socket, { request, state }: PendingRequest): void {
    state.onSent();
    socket.write(encodeCached(request));
  }

  async #connect(): Promise<Socket> {
    this.connectCount++;
    this.responseCount = 0;
    this.#keepAliveUntilMs = null;
    // Lets the callback ignore data from a socket that has been replaced.
    let current: Socket | null = null;
    const connecting = new AbortController();
    this.#connecting = connecting;
    const { socket, certificateEndMs } = await this.#options.dial(connecting.signal, (bytes) => {
      if (current === null || current === this.#socket) this.#onBytes(bytes);
    });
    this.#connecting = null;
    current = socket;
    this.#socket = socket;
    this.certificateEndMs = certificateEndMs;
    socket.on("error", (error) => this.#onClosed(socket, error));
    socket.on("end", () => this.#onClosed(socket, null));
    socket.on("close", () => this.#onClosed(socket, null));
    return socket;
  }

  #onBytes(bytes: Buffer): void {
    const pending = this.#pending;
    // Unsolicited data would be mistaken for the next response.
    if (pending === null) return this.#onIdleLoss();
    try {
      pending.parser.push(bytes);
    } catch (error) {
      pending.state.fail(error, true);
      // Needed if extra data followed a complete response: the exchange has then already succeeded.
      this.#destroySocket();
    }
  }

  #onClosed(socket: Socket, error: Error | null): void {
    if (socket !== this.#socket) return;
    const pending = this.#pending;
    if (pending === null) return this.#onIdleLoss();
    this.#destroySocket();
    try {
      // Servers that never read the request, such as inetd scripts, end their response with a reset.
      if ((error === null || codeOf(error) === "ECONNRESET") && pending.parser.close()) return;
      pending.state.fail(error ?? closedError(), pending.parser.hasStarted);
    } catch (thrown) {
      pending.state.fail(thrown, true);
    }
  }

  /** Drops the idle socket, and reports the loss unless the Keep-Alive timeout explains it. */
  #onIdleLoss(): void {
    if (this.#socket === null) return;
    this.#destroySocket();
    if (!this.isClosed && !this.#isKeepAliveExpiring()) this.#options.onLost(this.responseCount);
  }

  #isKeepAliveExpiring(): boolean {
    return (
      this.#keepAliveUntilMs !== null &&
      this.#options.clock.monotonicMs() > this.#keepAliveUntilMs - KEEP_ALIVE_MARGIN_MS
    );
  }

  #destroySocket(): void {
    this.#socket?.destroy();
    this.#socket = null;
  }
}

const MAY_HAVE_BODY: ReadonlySet<string> = new Set(["POST", "PUT", "PATCH"]);

/** Caches the bytes of a request, because a check sends the same one on every run. */
const encodeCached = memoizeByObject(({ method, path, headers, body }: HttpRequest): Buffer => {
  let head = `${method} ${path} HTTP/1.1\r\n`;
  for (const name in headers) head += `${name}: ${headers[name]}\r\n`;
  const content = Buffer.from(body ?? "");
  // These methods send Content-Length even without a body (RFC 9110, section 8.6).
  if (body !== null || MAY_HAVE_BODY.has(method)) head += `content-length: ${content.length}\r\n`;
  return Buffer.concat([Buffer.from(`${head}\r\n`, "latin1"), content]);
});

function stoppedError(): Error {
  return new Error("the health check was stopped");
}
