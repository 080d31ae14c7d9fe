import { withAnySignal } from "../../../common/async/any-signal.js";
import { systemClock } from "../../../common/async/clock.js";
import type { Clock } from "../../../common/async/clock.js";
import { websocketOptions } from "../../../common/config/checks/websocket.js";
import type { WebsocketOptions } from "../../../common/config/checks/websocket.js";
import { messageOf } from "../../../common/errors.js";
import type { CheckReason, Observation } from "../../../common/model/observation.js";
import type { HealthCheck, CheckContext } from "../check.js";
import { CertificateMonitor } from "../certificate.js";
import { createAuthorization } from "../http/authorization.js";
import type { AuthorizationSource } from "../http/authorization.js";
import { codeOf, isClosedByPeer, observationOfHttpError } from "../http/http-errors.js";
import { toHttpObservation } from "../http/expectation.js";
import { connectAddressOf, httpTargetOf } from "../http/target.js";
import { parseOptions } from "../parse-options.js";
import { compileFlow } from "./flow.js";
import type { Flow } from "./flow.js";
import { WebSocketFailure, WebSocketSession } from "./session.js";
import type { WebSocketSessionOptions } from "./session.js";
import { CONNECT_TIMED_OUT, TLS_TIMED_OUT } from "../../../common/model/observation.js";

/** One idle session for the next check and one for a check that overlaps it. */
const IDLE_MAX = 2;

/** The `websocket` check: runs a flow on a new or `persistent` session. @throws ClusterduckError CONFIG_INVALID */
export function createWebsocketCheck(context: CheckContext, clock: Clock = systemClock): HealthCheck {
  return new WebsocketCheck(context, parseOptions(websocketOptions, context.config), clock);
}

class WebsocketCheck implements HealthCheck {
  readonly #options: WebsocketOptions;
  readonly #clock: Clock;
  readonly #certificate: CertificateMonitor;
  readonly #flow: Flow;
  readonly #authorization: AuthorizationSource;
  readonly #sessionOptions: WebSocketSessionOptions;
  readonly #closing = new AbortController();
  #idle: WebSocketSession[] = [];
  #lastHandshakeMs = -Infinity;

  constructor(context: CheckContext, options: WebsocketOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
    this.#certificate = new CertificateMonitor(options.certificate_expiry_days, clock);
    this.#flow = compileFlow(options);
    this.#authorization = createAuthorization(options, clock);
    const target = httpTargetOf(options.url, options.tls, context.address);
    this.#sessionOptions = {
      address: connectAddressOf(options.url, context.reach),
      target,
      tls: options.tls,
      proxyProtocol: options.proxy_protocol,
      headers: headersOf(options, target.host),
      // Few servers support WebSocket over HTTP/2 (RFC 8441).
      alpn: ["http/1.1"],
      onHandshake: () => (this.#lastHandshakeMs = clock.monotonicMs()),
      subprotocols: options.subprotocol ?? [],
      maxPayloadBytes: options.max_payload,
      clock,
      onLost: (session) => {
        if (!this.#idle.includes(session)) return;
        this.#idle = this.#idle.filter((other) => other !== session);
        context.onConnectionLost();
      },
    };
  }

  async run(signal: AbortSignal): Promise<Observation> {
    const startMs = this.#clock.monotonicMs();
    const signals = [signal, this.#closing.signal];
    try {
      const { result, certificateEndMs } = await withAnySignal(signals, (either) => this.#runFlow(either));
      const latencyMs = this.#clock.monotonicMs() - startMs;
      const findings = { latencyMs, slowMs: this.#options.slow, warnings: [], degradation: null };
      return this.#certificate.annotate(toHttpObservation(result, findings), certificateEndMs);
    } catch (thrown) {
      const latencyMs = this.#clock.monotonicMs() - startMs;
      const reason = reasonOfSessionError(thrown);
      if (reason !== "timedOut" && signals.some(({ aborted }) => aborted))
        return {
          outcome: "failed",
          reason: "timedOut",
          detail: this.#lastHandshakeMs >= startMs ? TLS_TIMED_OUT : CONNECT_TIMED_OUT,
          latencyMs,
        };
      if (reason === null) return observationOfHttpError(thrown, latencyMs);
      return { outcome: "failed", reason, detail: messageOf(thrown), latencyMs };
    }
  }

  get isConnectionless(): boolean {
    return this.#idle.length === 0;
  }

  close(): void {
    this.#closing.abort();
    for (const session of this.#idle.splice(0)) session.terminate();
  }

  async #runFlow(signal: AbortSignal) {
    if (this.#certificate.claimReconnect()) for (const session of this.#idle.splice(0)) session.close();
    const reused = this.#idle.pop();
    if (reused !== undefined) {
      try {
        return await this.#runOn(reused, signal);
      } catch (thrown) {
        // The server closed the idle session just as we used it, so retry once on a new one.
        if (!isIdleRace(thrown)) throw thrown;
      }
    }
    return this.#runOn(await this.#open(signal), signal);
  }

  async #open(signal: AbortSignal): Promise<WebSocketSession> {
    const authorization = await this.#authorization();
    const options = this.#sessionOptions;
    const headers = authorization === undefined ? options.headers : { authorization, ...options.headers };
    return WebSocketSession.open({ ...options, headers }, signal);
  }

  async #runOn(session: WebSocketSession, signal: AbortSignal) {
    const { certificateEndMs } = session;
    try {
      const result = await session.runFlow(this.#flow, signal);
      const isReusable =
        this.#options.persistent &&
        result.outcome === "passed" &&
        session.isOpen &&
        !this.#closing.signal.aborted &&
        this.#idle.length < IDLE_MAX;
      if (isReusable) this.#idle.push(session);
      else if (result.outcome === "passed") session.close();
      else session.terminate();
      return { result, certificateEndMs };
    } catch (thrown) {
      session.terminate();
      throw thrown;
    }
  }
}

function isIdleRace(thrown: unknown): boolean {
  return thrown instanceof WebSocketFailure ? thrown.isIdleClose : isClosedByPeer(thrown);
}

/** Null for an error that is not specific to WebSocket. */
function reasonOfSessionError(thrown: unknown): CheckReason | null {
  if (thrown instanceof WebSocketFailure) return thrown.reason;
  const code = codeOf(thrown);
  if (code === "WS_ERR_UNSUPPORTED_MESSAGE_LENGTH" || code === "WS_ERR_TOO_MANY_BUFFERED_PARTS")
    return "tooLarge";
  return code.startsWith("WS_ERR_") ? "protocol" : null;
}

function headersOf(options: WebsocketOptions, host: string): Readonly<Record<string, string>> {
  const headers: Record<string, string> = { host, "user-agent": "clusterduck" };
  for (const [name, value] of Object.entries(options.headers)) headers[name.toLowerCase()] = value;
  return headers;
}
