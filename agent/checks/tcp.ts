import { connect, type Socket } from "node:net";
import { connect as connectTls, TLSSocket } from "node:tls";
import { systemClock, type Clock } from "../../common/async/clock.js";
import { tcpOptions, type TcpOptions } from "../../common/config/checks/tcp.js";
import { connectOptionsOf } from "../../common/model/address.js";
import type { Observation, CheckReason } from "../../common/model/observation.js";
import { sendProxyHeader, tlsEndpointOf } from "../../common/net/proxy-header.js";
import { CertificateMonitor } from "./certificate.js";
import type { HealthCheck, CheckContext } from "./check.js";
import { PASSED } from "./greeting/dialogue.js";
import { GreetingListener, type Hearing } from "./greeting/greeting-listener.js";
import { parseOptions } from "./parse-options.js";
import { closedError, observationOfError } from "./socket-errors.js";
import { runConversation, tcpStepsOf, type ConversationEnd, type TcpStep } from "./tcp-conversation.js";
import { certificateExpiryMs, loadClientTls } from "../../common/tls/client-options.js";
import { CONNECT_TIMED_OUT, TLS_TIMED_OUT } from "../../common/model/observation.js";

/**
 * The `tcp` check: connects, and runs `send` and `expect` or a `flow` if configured. Without `expect` it only proves
 * that the kernel accepts connections, and that the server does not greet with an error, so a hung process passes.
 * @throws ClusterduckError CONFIG_INVALID for invalid options.
 */
export function createTcpCheck(context: CheckContext, clock: Clock = systemClock): HealthCheck {
  return new TcpCheck(context, clock);
}

class TcpCheck implements HealthCheck {
  readonly #context: CheckContext;
  readonly #clock: Clock;
  readonly #options: TcpOptions;
  readonly #steps: readonly TcpStep[];
  readonly #certificate: CertificateMonitor;
  /** Null if the check sends something, and so conducts the dialogue itself. */
  readonly #listener: GreetingListener | null;
  readonly #sockets = new Set<Socket>();
  /** The connection that a persistent check keeps between runs. Null while a run uses it. */
  #idle: Socket | null = null;
  /** Repeated while the server must be left alone. */
  #lastPass: { readonly atMs: number; readonly observation: Observation } | null = null;
  #isClosed = false;

  constructor(context: CheckContext, clock: Clock) {
    this.#context = context;
    this.#clock = clock;
    this.#options = parseOptions(tcpOptions, context.config);
    this.#steps = tcpStepsOf(this.#options);
    this.#certificate = new CertificateMonitor(this.#options.certificate_expiry_days, clock);
    const { tls, proxy_protocol, mysql_user: mysqlUser = "" } = this.#options;
    const key = JSON.stringify([context.reach, tls, proxy_protocol, mysqlUser]);
    this.#listener = this.#steps.some(({ kind }) => kind === "send")
      ? null
      : new GreetingListener({ key, mysqlUser, timeoutMs: context.config.timeoutMs, clock });
  }

  async run(signal: AbortSignal): Promise<Observation> {
    const startedAtMs = this.#clock.monotonicMs();
    const last = this.#lastPass;
    if (last !== null && this.#listener?.needsRest(startedAtMs - last.atMs) === true) return last.observation;
    if (this.#certificate.claimReconnect()) this.#takeIdle()?.destroy();
    const reused = this.#takeIdle();
    const observation = await this.#attempt(reused, signal, startedAtMs);
    if (observation.outcome === "failed") this.#listener?.reset();
    this.#lastPass = observation.outcome === "passed" ? { atMs: startedAtMs, observation } : null;
    // The server may have closed the reused connection, so retry once on a new one.
    const shouldRetry = reused !== null && isConnectionLost(observation) && !signal.aborted;
    return shouldRetry ? await this.#attempt(null, signal, startedAtMs) : observation;
  }

  get isConnectionless(): boolean {
    return this.#idle === null;
  }

  close(): void {
    this.#isClosed = true;
    this.#idle = null;
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Uses `reused`, or opens a connection if that is null. Never rejects. */
  async #attempt(reused: Socket | null, signal: AbortSignal, startedAtMs: number): Promise<Observation> {
    let socket = reused;
    let hearing: Hearing | null = null;
    const onAbort = (): void => (hearing === null ? void socket?.destroy() : hearing.abandon());
    signal.addEventListener("abort", onAbort, { once: true });
    try {
      if (socket === null) {
        const tls = await loadClientTls(this.#options.tls, this.#context.address);
        if (signal.aborted || this.#isClosed)
          return this.#failure("timedOut", CONNECT_TIMED_OUT, startedAtMs);
        const { reach } = this.#context;
        const header = this.#options.proxy_protocol;
        socket =
          tls === undefined
            ? sendProxyHeader(connect(connectOptionsOf(reach)), header)
            : connectTls({ ...tlsEndpointOf(reach, header), ...tls });
        this.#track(socket);
        let detail = CONNECT_TIMED_OUT;
        if (tls !== undefined) socket.once("connect", () => (detail = TLS_TIMED_OUT));
        const error = await waitForConnect(socket);
        if (signal.aborted) return this.#failure("timedOut", detail, startedAtMs);
        if (error !== null) throw error;
        hearing = this.#listener?.listen(socket) ?? null;
      }
      const end = await runConversation(socket, this.#steps);
      if (end.kind !== "done" && signal.aborted)
        return this.#failure("timedOut", timeoutDetail(end), startedAtMs);
      if (end.kind === "error") throw end.error;
      if (end.kind === "done") {
        signal.removeEventListener("abort", onAbort);
        return await this.#pass(socket, hearing, signal, startedAtMs);
      }
      socket.destroy();
      return this.#failure(end.kind, end.detail, startedAtMs);
    } catch (thrown) {
      return observationOfError(thrown, this.#clock.monotonicMs() - startedAtMs);
    } finally {
      signal.removeEventListener("abort", onAbort);
    }
  }

  async #pass(
    socket: Socket,
    hearing: Hearing | null,
    signal: AbortSignal,
    startedAtMs: number,
  ): Promise<Observation> {
    const certificateEndMs =
      socket instanceof TLSSocket ? certificateExpiryMs(socket.getPeerCertificate()) : null;
    if (hearing === null) this.#keepOrClose(socket);
    // The listener closes it. A greeting that is under way must be answered even if the check closes.
    else this.#sockets.delete(socket);
    const latencyMs = this.#clock.monotonicMs() - startedAtMs;
    const finding = hearing === null ? PASSED : await hearing.finish(signal);
    return this.#certificate.annotate({ latencyMs, ...finding }, certificateEndMs);
  }

  #failure(reason: CheckReason, detail: string, startedAtMs: number): Observation {
    return { outcome: "failed", reason, detail, latencyMs: this.#clock.monotonicMs() - startedAtMs };
  }

  #takeIdle(): Socket | null {
    const socket = this.#idle;
    this.#idle = null;
    return socket;
  }

  /** Keeps at most one idle connection, even when runs overlap. */
  #keepOrClose(socket: Socket): void {
    if (!this.#options.persistent || this.#idle !== null || this.#isClosed || socket.destroyed) {
      socket.destroy();
      return;
    }
    this.#idle = socket;
    // Discard unsolicited data, which the next run would mistake for its response.
    socket.resume();
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      this.#sockets.delete(socket);
      if (this.#idle !== socket) return;
      this.#idle = null;
      if (!this.#isClosed) this.#context.onConnectionLost();
    });
  }
}

/** Resolves to null after the connect and any TLS handshake, or to the error that prevented them. */
function waitForConnect(socket: Socket): Promise<Error | null> {
  const event = socket instanceof TLSSocket ? "secureConnect" : "connect";
  return new Promise((resolve) => {
    const finish = (error: Error | null): void => {
      socket.off(event, onConnect).off("error", finish).off("close", onClose);
      resolve(error);
    };
    const onConnect = (): void => finish(null);
    const onClose = (): void => finish(closedError());
    socket.on(event, onConnect).on("error", finish).on("close", onClose);
  });
}

function timeoutDetail(end: ConversationEnd): string {
  return "detail" in end ? `${end.detail} before the timeout` : "timed out waiting for a response";
}

function isConnectionLost(observation: Observation): boolean {
  return (
    observation.outcome === "failed" && (observation.reason === "reset" || observation.reason === "closed")
  );
}
