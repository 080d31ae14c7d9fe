import type { IncomingMessage } from "node:http";
import type { WebSocket } from "ws";
import type { Clock } from "../../../common/async/clock.js";
import type { CheckReason } from "../../../common/model/observation.js";
import type { ProbeFinding } from "../check.js";
import { dial } from "../http/dial.js";
import type { DialOptions } from "../http/dial.js";
import { codeOf, ProtocolError } from "../http/http-errors.js";
import { advanceFlow, beginFlow, describeWait } from "./flow.js";
import type { Flow, FlowEvent } from "./flow.js";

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

/** A failure of the handshake or of a flow. The message is the observation's detail. */
export class WebSocketFailure extends Error {
  override readonly name = "WebSocketFailure";
  readonly reason: CheckReason;
  /** The server closed the session before it sent anything in this flow. */
  readonly isIdleClose: boolean;

  constructor(reason: CheckReason, message: string, { isIdleClose = false } = {}) {
    super(message);
    this.reason = reason;
    this.isIdleClose = isIdleClose;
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

  /** Connects and upgrades. @throws the socket's error, WebSocketFailure, ProtocolError, or the signal's reason. */
  static async open(options: WebSocketSessionOptions, signal: AbortSignal): Promise<WebSocketSession> {
    // Loaded on first use, because most agents have no WebSocket check.
    const { WebSocket } = await import("ws");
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
      // If the server speaks first, some Node versions close the connection themselves instead of parsing that.
      const isClosedByNode =
        codeOf(thrown) === "ECONNRESET" && !socket.readableEnded && !("syscall" in (thrown as Error));
      throw isClosedByNode
        ? new ProtocolError("the server did not wait for the WebSocket handshake")
        : thrown;
    }
    return session;
  }

  private constructor(socket: WebSocket, certificateEndMs: number | null, options: WebSocketSessionOptions) {
    this.#socket = socket;
    this.#options = options;
    this.certificateEndMs = certificateEndMs;
    // Messages between two flows are unsolicited and are dropped.
    socket.on("message", (data: Buffer) => {
      if (this.#flowRun !== null) this.#flowRun.onEvent({ kind: "message", text: data.toString() });
      else this.#earlyMessages?.push(data.toString());
    });
    socket.on("pong", () => this.#flowRun?.onEvent({ kind: "pong" }));
    socket.on("error", (error) => (this.#error = error));
    socket.on("close", (code, reason) => this.#onClose(code, reason.toString("utf8")));
  }

  get isOpen(): boolean {
    return this.#socket.readyState === this.#socket.OPEN;
  }

  /** Runs the send/expect steps. @throws WebSocketFailure, or the socket's error. */
  async runFlow(flow: Flow, signal: AbortSignal): Promise<ProbeFinding> {
    signal.throwIfAborted();
    const earlyMessages = this.#earlyMessages ?? [];
    this.#earlyMessages = null;
    return new Promise<ProbeFinding>((resolve, reject) => {
      let update = beginFlow(flow);
      const settle = (end: ProbeFinding | Error): void => {
        signal.removeEventListener("abort", onAbort);
        this.#flowRun = null;
        if (end instanceof Error) reject(end);
        else resolve(end);
      };
      const onAbort = (): void => {
        settle(new WebSocketFailure("timedOut", describeWait(flow, update.state)));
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
    const message = `the server closed the WebSocket with code ${code}${reason === "" ? "" : ` ${JSON.stringify(reason)}`}`;
    this.#error ??= new WebSocketFailure("closed", message, { isIdleClose: flowRun?.hasReceived !== true });
    if (flowRun === null) this.#options.onLost(this);
    else flowRun.fail(this.#error);
  }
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
    const onAbort = () =>
      settle(new WebSocketFailure("timedOut", "timed out waiting for the WebSocket handshake"));
    // Socket and parser errors have a code, but handshake errors do not.
    const onError = (error: Error) => settle("code" in error ? error : new ProtocolError(error.message));
    const onResponse = (_request: unknown, response: IncomingMessage) => {
      const message = `the WebSocket handshake returned status ${response.statusCode ?? 0}, expected 101`;
      settle(new WebSocketFailure("badStatus", message));
    };
    signal.addEventListener("abort", onAbort);
    socket.on("open", onOpen).on("error", onError).on("unexpected-response", onResponse);
  });
}
