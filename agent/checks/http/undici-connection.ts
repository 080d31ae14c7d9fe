import type { Socket } from "node:net";
import type { Client, Dispatcher } from "undici";
import { KEEP_ALIVE_MARGIN_MS, MAX_HEADER_BYTES } from "./connection.js";
import type { ConnectionOptions, HttpConnection, HttpRequest } from "./connection.js";
import { ExchangeState } from "./exchange.js";
import type { BodyLimits, ExchangeResult } from "./exchange.js";
import { codeOf, ProtocolError } from "./http-errors.js";

/** Longer than any server's idle timeout, so that the check notices when the server closes the connection. */
const IDLE_MAX_MS = 24 * 60 * 60 * 1000;

/** A connection for HTTP/2 or ALPN. Loads undici lazily: it costs megabytes, and few agents need it. */
export class UndiciConnection implements HttpConnection {
  readonly #options: ConnectionOptions;
  readonly #closing = new AbortController();
  #client: Client | null = null;
  #socket: Socket | null = null;
  #isBusy = false;
  responseCount = 0;
  connectCount = 0;
  certificateEndMs: number | null = null;

  constructor(options: ConnectionOptions) {
    this.#options = options;
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  async exchange(request: HttpRequest, limits: BodyLimits, signal: AbortSignal): Promise<ExchangeResult> {
    this.#isBusy = true;
    this.#client ??= await this.#createClient();
    const client = this.#client;
    const result = await new Promise<ExchangeResult>((resolve) => {
      const state = new ExchangeState(limits, (exchange) => {
        signal.removeEventListener("abort", onAbort);
        resolve(exchange);
      });
      const onAbort = () => {
        state.abort();
        this.close();
      };
      if (signal.aborted) return state.abort();
      signal.addEventListener("abort", onAbort);
      try {
        client.dispatch(request, handlerFor(state));
      } catch (error) {
        state.fail(error, false);
      }
    });
    this.#isBusy = false;
    if (result.kind === "answered") this.responseCount++;
    if (result.kind === "aborted" || (result.kind === "answered" && result.isTruncated)) this.close();
    return result;
  }

  close(): void {
    if (this.isClosed) return;
    this.#closing.abort(new Error("the health check was stopped"));
    this.#client?.destroy().catch(() => undefined);
    this.#socket?.destroy();
  }

  async #createClient(): Promise<Client> {
    // Uses the default export, because named exports are missing in the bundled programs in dist/.
    const { default: undici } = await import("undici");
    const { isTls, onLost } = this.#options;
    const client = new undici.Client(isTls ? "https://node" : "http://node", {
      connect: (_options, callback) => {
        this.#connect().then(
          (socket) => callback(null, socket),
          (error: unknown) =>
            callback(error instanceof Error ? error : new Error("aborted", { cause: error }), null),
        );
      },
      allowH2: true,
      // The check's abort signal is the only deadline.
      headersTimeout: 0,
      bodyTimeout: 0,
      keepAliveTimeout: IDLE_MAX_MS,
      keepAliveMaxTimeout: IDLE_MAX_MS,
      keepAliveTimeoutThreshold: KEEP_ALIVE_MARGIN_MS,
      maxHeaderSize: MAX_HEADER_BYTES,
      // The check itself is the ping.
      pingInterval: 0,
    });
    client.on("disconnect", (_origin, _targets, error) => {
      // UND_ERR_INFO means that undici closed it: after the Keep-Alive timeout or `Connection: close`.
      if (this.#isBusy || this.isClosed || codeOf(error) === "UND_ERR_INFO") return;
      onLost(this.responseCount);
    });
    if (this.isClosed) client.destroy().catch(() => undefined);
    return client;
  }

  async #connect(): Promise<Socket> {
    this.connectCount++;
    const { socket, certificateEndMs } = await this.#options.dial(this.#closing.signal, null);
    this.#socket = socket;
    this.responseCount = 0;
    this.certificateEndMs = certificateEndMs;
    if (this.#options.version !== "2") return socket;
    if (!this.#options.isTls) return Object.assign(socket, { alpnProtocol: "h2" });
    if ("alpnProtocol" in socket && socket.alpnProtocol === "h2") return socket;
    socket.destroy();
    throw new ProtocolError("the server does not offer HTTP/2 (ALPN). Set http_version to 1.1 or auto");
  }
}

/** Forwards undici's response events to the exchange. */
function handlerFor(state: ExchangeState): Dispatcher.DispatchHandler {
  return {
    onRequestStart: () => state.onSent(),
    onResponseStart: (_controller, status, headers) => {
      // Skip interim (1xx) responses.
      if (status < 200) return;
      const first = (name: string) => [headers[name]].flat()[0];
      state.onHead({
        status,
        location: first("location") ?? null,
        encoding: [headers["content-encoding"] ?? ""].flat().join(),
        contentType: first("content-type") ?? "",
        hasLength: first("content-length") !== undefined,
      });
    },
    onResponseData: (_controller, chunk) => state.onBody(chunk),
    onResponseEnd: () => state.end(),
    onResponseError: (_controller, error) => state.fail(error, state.phase === "reading"),
  };
}
