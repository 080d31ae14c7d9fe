import type { ChildProcess } from "node:child_process";
import type { Socket } from "node:net";
import { systemClock } from "../../../common/async/clock.js";
import { RunningTime } from "../../../common/async/deadline.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { VouchCheck, CertificateSummary } from "../../../common/grpc/sockets/tls-listener.js";
import type { Logger } from "../../../common/logging/logger.js";
import { exitOf, forkHelper } from "../../../common/process/child.js";
import type { TlsView } from "../../../common/tls/source.js";
import { RelayedCall } from "./relayed-call.js";
import type { ServeAgent } from "./relayed-call.js";
import { Batcher } from "./worker-protocol.js";
import type { FromWorker, ToWorker } from "./worker-protocol.js";

export type WorkerOptions = {
  readonly serve: ServeAgent;
  readonly tls: TlsView;
  readonly vouchFor: VouchCheck;
  readonly messageBytesMax: number;
  readonly logger: Logger;
};

const PROGRAM = import.meta.url.endsWith(".ts") ? "./worker-program.ts" : "./duck-stream-worker.js";
const PING_INTERVAL_MS = 1_000;
/** A worker that does not respond for this long is killed. */
const SILENCE_MAX_SECONDS = { running: 10, starting: 30, stopping: 3 };

/** The coordinator's handle on one stream worker process. */
export class StreamWorker {
  /** Resolves when the process has exited and its streams are closed. */
  readonly ended: Promise<void>;
  /** The number of the worker's connections, including those that are still queued for it. */
  connections = 0;
  readonly #options: WorkerOptions;
  readonly #child: ChildProcess;
  readonly #batcher = new Batcher<ToWorker>((batch) => void this.#child.send(batch, () => undefined));
  readonly #calls = new Map<number, RelayedCall>();
  /** Certificates that the worker trusts, revalidated at every ping. Key: fingerprint. */
  readonly #trusted = new Map<string, CertificateSummary>();
  readonly #queuedSockets: { readonly socket: Socket; readonly clientHello: Uint8Array }[] = [];
  #phase: keyof typeof SILENCE_MAX_SECONDS = "starting";
  readonly #time = new RunningTime(systemClock, PING_INTERVAL_MS);
  #lastResponseMs = this.#time.nowMs();
  #killCause: string | null = null;

  constructor(options: WorkerOptions) {
    this.#options = options;
    const child = forkHelper(new URL(PROGRAM, import.meta.url), {
      stdio: ["ignore", "ignore", "inherit", "ipc"],
      serialization: "advanced",
    });
    this.#child = child.on("message", (batch: readonly FromWorker[]) => {
      for (const ipc of batch) this.#handle(ipc);
    });
    child.once("spawn", () => this.#configure());
    const unsubscribe = options.tls.onChange(() => this.#configure());
    const timer = setInterval(() => this.#checkLiveness(), PING_INTERVAL_MS);
    this.ended = exitOf(child).then(({ cause }) => {
      clearInterval(timer);
      unsubscribe();
      this.#onExit(this.#killCause ?? cause);
    });
  }

  get hasStarted(): boolean {
    return this.#phase !== "starting";
  }

  /** Passes an agent's connection to the worker. @param clientHello The bytes already read from the socket. */
  take(socket: Socket, clientHello: Uint8Array): void {
    stopReading(socket);
    this.connections += 1;
    if (this.#queuedSockets.push({ socket, clientHello }) === 1) this.#sendNextSocket();
  }

  /** Fails the worker's streams with STOPPING, and resolves when it has exited. */
  stop(): Promise<void> {
    this.#phase = "stopping";
    const stopping = new ClusterduckError("STOPPING", "The coordinator is stopping");
    for (const call of this.#calls.values()) call.fail(stopping);
    this.#batcher.add(["stop"]);
    return this.ended;
  }

  /** One socket at a time: Node queues all IPC messages behind a socket until the receiver has acknowledged it. */
  #sendNextSocket(): void {
    const [next] = this.#queuedSockets;
    if (next === undefined || this.#phase !== "running") return;
    const batch: readonly ToWorker[] = [["connection", next.clientHello]];
    this.#child.send(batch, next.socket, { keepOpen: true }, () => {
      this.#queuedSockets.shift()?.socket.destroy();
      this.#sendNextSocket();
    });
  }

  #configure(): void {
    const { tls, messageBytesMax } = this.#options;
    const { ca, cert, key } = tls.material;
    this.#batcher.add(["settings", { material: { ca, cert, key }, names: tls.config, messageBytesMax }]);
  }

  #handle(ipc: FromWorker): void {
    const { serve, logger } = this.#options;
    switch (ipc[0]) {
      case "message":
        return this.#calls.get(ipc[1])?.receive(ipc[2], ipc[3]);
      case "beats":
        return this.#batcher.add(["receipts", ipc[1].filter((id) => this.#calls.get(id)?.onRepeat())]);
      case "taken":
      case "end":
        return this.#calls.get(ipc[1])?.[ipc[0]]();
      case "gone":
        // Lets the handler first read the messages that arrived in the same batch.
        return void setImmediate(() => this.#calls.get(ipc[1])?.abort(ipc[2]));
      case "call": {
        const [, id, context] = ipc;
        const call = new RelayedCall(id, this.#batcher);
        this.#calls.set(id, call);
        return void call.run(serve, context, logger).then(() => this.#calls.delete(id));
      }
      case "closed":
        this.connections -= 1;
        return;
      case "inquiry":
        return this.#validateCertificate(ipc[1]);
      case "log":
        return logger[ipc[1]](ipc[2], ipc[3]);
      case "ready":
        this.#lastResponseMs = this.#time.nowMs();
        if (this.#phase === "starting") this.#phase = "running";
        logger.info("worker.started", { pid: this.#child.pid });
        return this.#sendNextSocket();
      case "pong":
        this.#lastResponseMs = this.#time.nowMs();
        return;
    }
  }

  #validateCertificate(certificate: CertificateSummary): void {
    const isTrusted = this.#options.vouchFor(certificate);
    if (isTrusted) this.#trusted.set(certificate.fingerprint, certificate);
    else this.#trusted.delete(certificate.fingerprint);
    this.#batcher.add(["vouch", certificate.fingerprint, isTrusted]);
  }

  get #silentSeconds(): number {
    return Math.round((this.#time.nowMs() - this.#lastResponseMs) / 1_000);
  }

  #checkLiveness(): void {
    this.#time.tick();
    const limitSeconds = SILENCE_MAX_SECONDS[this.#phase];
    if (this.#silentSeconds >= limitSeconds) {
      this.#killCause ??= `it was killed after ${limitSeconds} s without a response`;
      return void this.#child.kill("SIGKILL");
    }
    this.#batcher.add(["ping"]);
    for (const certificate of this.#trusted.values())
      if (!this.#options.vouchFor(certificate)) this.#validateCertificate(certificate);
  }

  #onExit(cause: string): void {
    if (this.#phase === "starting") this.#options.logger.warn("worker.not_started", { cause });
    if (this.#phase === "running") {
      const hint = "Its agents reconnect automatically";
      this.#options.logger.warn("worker.lost", {
        pid: this.#child.pid,
        cause,
        streams: this.#calls.size,
        hint,
      });
    }
    for (const call of this.#calls.values()) call.abort();
    for (const { socket } of this.#queuedSockets.splice(0)) socket.destroy();
  }
}

/**
 * Node keeps reading a paused socket, and closes it if the client disconnects. If the socket is queued on a full IPC
 * pipe at that time, it is never sent or acknowledged, which blocks all later messages.
 */
function stopReading(socket: Socket): void {
  (socket as { readonly _handle?: { readStop(): void } | null })._handle?.readStop();
}
