import type { IncomingMessage } from "node:http";
import { WebSocket } from "ws";
import type { RawData } from "ws";
import type { Clock } from "../../common/async/clock.js";
import { dial } from "../http/dial.js";
import type { DialOptions } from "../http/dial.js";
import { ProtocolError } from "../http/http-errors.js";
import { advanceFlow, beginFlow, describeWait } from "./flow.js";
import type { Flow, FlowEvent, FlowResult } from "./flow.js";

/** How long the server has to complete the closing handshake before the socket is destroyed. */
const CLOSE_GRACE_MS = 1_000;

export type WebSocketSessionOptions = DialOptions & {
  readonly headers: Readonly<Record<string, string>>;
  readonly subprotocols: readonly string[];
  readonly maxPayloadBytes: number;
  readonly clock: Clock;
  /** Called when the session closes while no flow is running. */
  readonly onLost: (session: WebSocketSession) => void;
};

/** The server responded to the handshake with a status other than 101. */
export class HandshakeRefused extends Error {
  override readonly name = "HandshakeRefused";

  constructor(status: number) {
    super(`the WebSocket handshake returned status ${status}, expected 101`);
  }
}

/** The server closed the session during a flow. */
export class SessionEnded extends Error {
  override readonly name = "SessionEnded";
  readonly hasResponded: boolean;

  constructor(code: number, reason: string, hasResponded: boolean) {
    super(
      `the server closed the WebSocket with code ${code}${reason === "" ? "" : ` ${JSON.stringify(reason)}`}`,
    );
    this.hasResponded = hasResponded;
  }
}

/** The flow in progress. */
type FlowRun = {
  hasReceived: boolean;
  readonly onEvent: (event: FlowEvent) => void;
  readonly fail: (error: Error) => void;
};

/** An open WebSocket to a node, which runs one flow at a time. */
export class WebSocketSession {
  readonly certificateEndMs: number | null;
  readonly #socket: WebSocket;
  readonly #options: WebSocketSessionOptions;
  #flowRun: FlowRun | null = null;
  /** Buffers messages, such as a greeting, for the first flow. Null once that flow has started. */
  #earlyMessages: string[] | null = [];
  #error: Error | null = null;

  /** Connects and upgrades. @throws the socket's error, HandshakeRefused, ProtocolError, or the signal's reason. */
  static async open(options: WebSocketSessionOptions, signal: AbortSignal): Promise<WebSocketSession> {
    const { socket, certificateEndMs } = await dial(options, signal);
    const webSocket = new WebSocket(`ws://node${options.target.path}`, [...options.subprotocols], {
      createConnection: () => socket,
      headers: { ...options.headers },
      maxPayload: options.maxPayloadBytes,
      // Compression would save little and allow compression bombs.
      perMessageDeflate: false,
      followRedirects: false,
      // Like the `http` check, accept bare LF line endings and folded headers.
      insecureHTTPParser: true,
    });
    // Listen before the handshake ends: the first messages may arrive with its response.
    const session = new WebSocketSession(webSocket, certificateEndMs, options);
    try {
      await waitForHandshake(webSocket, signal);
    } catch (thrown) {
      session.terminate();
      socket.destroy();
      throw thrown;
    }
    return session;
  }

  private constructor(socket: WebSocket, certificateEndMs: number | null, options: WebSocketSessionOptions) {
    this.#socket = socket;
    this.#options = options;
    this.certificateEndMs = certificateEndMs;
    // Messages between two flows are unsolicited and are dropped.
    socket.on("message", (data) => {
      if (this.#flowRun !== null) this.#flowRun.onEvent({ kind: "message", text: textOf(data) });
      else this.#earlyMessages?.push(textOf(data));
    });
    socket.on("pong", () => this.#flowRun?.onEvent({ kind: "pong" }));
    socket.on("error", (error) => (this.#error = error));
    socket.on("close", (code, reason) => this.#onClose(code, reason.toString("utf8")));
  }

  get isOpen(): boolean {
    return this.#socket.readyState === WebSocket.OPEN;
  }

  /** Runs the send/expect steps. @throws SessionEnded, FlowTimedOut, or the socket's error. */
  async runFlow(flow: Flow, signal: AbortSignal): Promise<FlowResult> {
    signal.throwIfAborted();
    const earlyMessages = this.#earlyMessages ?? [];
    this.#earlyMessages = null;
    return new Promise<FlowResult>((resolve, reject) => {
      let update = beginFlow(flow);
      const settle = (end: FlowResult | Error): void => {
        signal.removeEventListener("abort", onAbort);
        this.#flowRun = null;
        if (end instanceof Error) reject(end);
        else resolve(end);
      };
      const onAbort = (): void => {
        settle(new FlowTimedOut(describeWait(flow, update.state)));
        this.#socket.terminate();
      };
      const applyUpdate = (): void => {
        for (const effect of update.effects) {
          // A failed send is reported by the socket's close event.
          if (effect.kind === "send") this.#socket.send(effect.text, () => undefined);
          else this.#socket.ping(undefined, undefined, () => undefined);
        }
        if (update.result !== null) settle(update.result);
      };
      const onEvent = (event: FlowEvent): void => {
        flowRun.hasReceived = true;
        update = advanceFlow(flow, update.state, event);
        applyUpdate();
      };
      const flowRun = { hasReceived: false, onEvent, fail: settle };
      signal.addEventListener("abort", onAbort);
      this.#flowRun = flowRun;
      applyUpdate();
      for (const text of earlyMessages) if (update.result === null) onEvent({ kind: "message", text });
      // The session may have failed or closed before this flow started.
      if (update.result === null && this.#error !== null) settle(this.#error);
    });
  }

  /** Closes gracefully, and destroys the socket if the server does not respond. */
  close(): void {
    this.#socket.close(1000);
    const cancel = this.#options.clock.after(CLOSE_GRACE_MS, () => this.#socket.terminate());
    this.#socket.once("close", cancel);
  }

  terminate(): void {
    this.#socket.terminate();
  }

  #onClose(code: number, reason: string): void {
    const flowRun = this.#flowRun;
    this.#error ??= new SessionEnded(code, reason, flowRun?.hasReceived ?? false);
    if (flowRun === null) this.#options.onLost(this);
    else flowRun.fail(this.#error);
  }
}

export class FlowTimedOut extends Error {
  override readonly name = "FlowTimedOut";
}

function waitForHandshake(socket: WebSocket, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const settle = (error: Error | null) => {
      signal.removeEventListener("abort", onAbort);
      socket.off("open", onOpen).off("error", onError).off("unexpected-response", onResponse);
      if (error === null) resolve();
      else reject(error);
    };
    const onOpen = () => settle(null);
    const onAbort = () => settle(new FlowTimedOut("timed out waiting for the WebSocket handshake"));
    // Socket and parser errors have a code, but handshake errors do not.
    const onError = (error: Error) => settle("code" in error ? error : new ProtocolError(error.message));
    const onResponse = (_request: unknown, response: IncomingMessage) => {
      settle(new HandshakeRefused(response.statusCode ?? 0));
    };
    signal.addEventListener("abort", onAbort);
    socket.on("open", onOpen).on("error", onError).on("unexpected-response", onResponse);
  });
}

function textOf(data: RawData): string {
  if (Array.isArray(data)) return Buffer.concat(data).toString("utf8");
  return (data instanceof ArrayBuffer ? Buffer.from(data) : data).toString("utf8");
}
