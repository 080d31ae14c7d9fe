import { connect, type Socket } from "node:net";
import { connect as connectTls, TLSSocket } from "node:tls";
import { systemClock, type Clock } from "../common/async/clock.js";
import { tcpOptions, type TcpOptions } from "../common/config/checks/tcp.js";
import { connectOptionsOf } from "../common/model/address.js";
import type { Observation, CheckReason } from "../common/model/observation.js";
import { CertificateMonitor } from "./certificate.js";
import type { HealthCheck, CheckContext } from "./check.js";
import { parseOptions } from "./parse-options.js";
import { closedError, observationOfError } from "./socket-errors.js";
import { runConversation, tcpStepsOf, type ConversationEnd, type TcpStep } from "./tcp-conversation.js";
import { certificateExpiryMs, loadClientTls } from "../common/tls/client-options.js";

const CONNECT_TIMED_OUT = "timed out while connecting";

/**
 * The `tcp` check: connects, and runs `send` and `expect` or a `flow` if configured. Without `expect` it only proves
 * that the kernel accepts connections, so a hung process passes.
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
  readonly #sockets = new Set<Socket>();
  /** The connection that a persistent check keeps between runs. Null while a run uses it. */
  #idle: Socket | null = null;
  #isClosed = false;

  constructor(context: CheckContext, clock: Clock) {
    this.#context = context;
    this.#clock = clock;
    this.#options = parseOptions(tcpOptions, context.config);
    this.#steps = tcpStepsOf(this.#options);
    this.#certificate = new CertificateMonitor(this.#options.certificate_expiry_days, clock);
  }

  async run(signal: AbortSignal): Promise<Observation> {
    const startedAtMs = this.#clock.monotonicMs();
    if (this.#certificate.claimReconnect()) this.#takeIdle()?.destroy();
    const reused = this.#takeIdle();
    const observation = await this.#attempt(reused, signal, startedAtMs);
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
    const onAbort = (): void => {
      socket?.destroy();
    };
    signal.addEventListener("abort", onAbort, { once: true });
    try {
      if (socket === null) {
        const tls = await loadClientTls(this.#options.tls, this.#context.address);
        if (signal.aborted || this.#isClosed)
          return this.#failure("timedOut", CONNECT_TIMED_OUT, startedAtMs);
        const endpoint = connectOptionsOf(this.#context.reach);
        socket = tls === undefined ? connect(endpoint) : connectTls({ ...endpoint, ...tls });
        this.#track(socket);
        const error = await waitForConnect(socket);
        if (signal.aborted) return this.#failure("timedOut", CONNECT_TIMED_OUT, startedAtMs);
        if (error !== null) throw error;
      }
      const end = await runConversation(socket, this.#steps);
      if (end.kind !== "done" && signal.aborted)
        return this.#failure("timedOut", timeoutDetail(end), startedAtMs);
      if (end.kind === "error") throw end.error;
      if (end.kind === "done") return this.#pass(socket, startedAtMs);
      socket.destroy();
      return this.#failure(end.kind, end.detail, startedAtMs);
    } catch (thrown) {
      return observationOfError(thrown, this.#clock.monotonicMs() - startedAtMs);
    } finally {
      signal.removeEventListener("abort", onAbort);
    }
  }

  #pass(socket: Socket, startedAtMs: number): Observation {
    const certificateEndMs =
      socket instanceof TLSSocket ? certificateExpiryMs(socket.getPeerCertificate()) : null;
    this.#keepOrClose(socket);
    const latencyMs = this.#clock.monotonicMs() - startedAtMs;
    return this.#certificate.annotate({ outcome: "passed", latencyMs }, certificateEndMs);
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
