import type { ChildProcess } from "node:child_process";
import type { Socket } from "node:net";
import { systemClock } from "../../../common/async/clock.js";
import { RunningTime } from "../../../common/async/deadline.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { VouchCheck, CertificateSummary } from "../../../common/grpc/tls-listener.js";
import type { Logger } from "../../../common/logging/logger.js";
import { exitOf, forkHelper } from "../../../common/process/child.js";
import type { TlsView } from "../../../common/tls/source.js";
import { RelayedCall } from "./relayed-call.js";
import type { ServeAgent } from "./relayed-call.js";
import { Batcher } from "./words.js";
import type { FromWorker, ToWorker } from "./words.js";

export type WorkerOptions = {
  readonly serve: ServeAgent;
  readonly tls: TlsView;
  readonly vouchFor: VouchCheck;
  readonly messageBytesMax: number;
  readonly logger: Logger;
};

const PROGRAM = import.meta.url.endsWith(".ts") ? "./worker-program.ts" : "./duck-stream-worker.js";
const LOOK_EVERY_MS = 1_000;
/** A worker that is silent for this long is killed. Seconds. */
const SILENCE_MAX_SECONDS = { running: 10, starting: 30, stopping: 3 };

/** One worker's process, as its coordinator has it. */
export class StreamWorker {
  /** Resolves when the process is gone, and its streams with it. */
  readonly ended: Promise<void>;
  /** Those that it has, and those that wait for it. */
  connections = 0;
  readonly #options: WorkerOptions;
  readonly #child: ChildProcess;
  readonly #batcher = new Batcher<ToWorker>((words) => void this.#child.send(words, () => undefined));
  readonly #calls = new Map<number, RelayedCall>();
  /** By fingerprint. */
  readonly #vouched = new Map<string, CertificateSummary>();
  readonly #waiting: { readonly socket: Socket; readonly clientHello: Uint8Array }[] = [];
  #phase: keyof typeof SILENCE_MAX_SECONDS = "starting";
  readonly #time = new RunningTime(systemClock, LOOK_EVERY_MS);
  #heardMs = this.#time.nowMs();

  constructor(options: WorkerOptions) {
    this.#options = options;
    const child = forkHelper(new URL(PROGRAM, import.meta.url), {
      stdio: ["ignore", "ignore", "inherit", "ipc"],
      serialization: "advanced",
    });
    this.#child = child.on("message", (words: readonly FromWorker[]) => {
      for (const word of words) this.#hear(word);
    });
    child.once("spawn", () => this.#configure());
    const unsubscribe = options.tls.onChange(() => this.#configure());
    const timer = setInterval(() => this.#look(), LOOK_EVERY_MS);
    this.ended = exitOf(child).then(({ cause }) => {
      clearInterval(timer);
      unsubscribe();
      this.#end(child.killed ? `it was killed after ${this.#silentSeconds} s without a response` : cause);
    });
  }

  get hasStarted(): boolean {
    return this.#phase !== "starting";
  }

  /** @param clientHello All that was read of it. */
  take(socket: Socket, clientHello: Uint8Array): void {
    stopReading(socket);
    this.connections += 1;
    if (this.#waiting.push({ socket, clientHello }) === 1) this.#handOver();
  }

  /** Its agents are told so. */
  stop(): Promise<void> {
    this.#phase = "stopping";
    const stopping = new ClusterduckError("STOPPING", "The coordinator is stopping");
    for (const call of this.#calls.values()) call.fail(stopping);
    this.#batcher.add(["stop"]);
    return this.ended;
  }

  /** One after the other: Node holds all words back behind a socket, until the other side has confirmed it. */
  #handOver(): void {
    const [next] = this.#waiting;
    if (next === undefined || this.#phase !== "running") return;
    const words: readonly ToWorker[] = [["connection", next.clientHello]];
    this.#child.send(words, next.socket, { keepOpen: true }, () => {
      this.#waiting.shift()?.socket.destroy();
      this.#handOver();
    });
  }

  #configure(): void {
    const { tls, messageBytesMax } = this.#options;
    const { ca, cert, key } = tls.material;
    this.#batcher.add(["settings", { material: { ca, cert, key }, names: tls.config, messageBytesMax }]);
  }

  #hear(word: FromWorker): void {
    const { serve, logger } = this.#options;
    switch (word[0]) {
      case "message":
        return this.#calls.get(word[1])?.receive(word[2], word[3]);
      case "beats":
        return this.#batcher.add(["receipts", word[1].filter((id) => this.#calls.get(id)?.onBeat())]);
      case "taken":
      case "end":
        return this.#calls.get(word[1])?.[word[0]]();
      case "gone":
        // What has come with it is read first.
        return void setImmediate(() => this.#calls.get(word[1])?.gone());
      case "call": {
        const [, id, context] = word;
        const call = new RelayedCall(id, this.#batcher);
        this.#calls.set(id, call);
        return void call.run(serve, context, logger).then(() => this.#calls.delete(id));
      }
      case "closed":
        this.connections -= 1;
        return;
      case "inquiry":
        return this.#vouch(word[1]);
      case "log":
        return logger[word[1]](word[2], word[3]);
      case "ready":
        this.#heardMs = this.#time.nowMs();
        if (this.#phase === "starting") this.#phase = "running";
        logger.info("worker.started", { pid: this.#child.pid });
        return this.#handOver();
      case "pong":
        this.#heardMs = this.#time.nowMs();
        return;
    }
  }

  #vouch(certificate: CertificateSummary): void {
    const isGood = this.#options.vouchFor(certificate);
    if (isGood) this.#vouched.set(certificate.fingerprint, certificate);
    else this.#vouched.delete(certificate.fingerprint);
    this.#batcher.add(["vouch", certificate.fingerprint, isGood]);
  }

  get #silentSeconds(): number {
    return Math.round((this.#time.nowMs() - this.#heardMs) / 1_000);
  }

  #look(): void {
    this.#time.tick();
    if (this.#silentSeconds >= SILENCE_MAX_SECONDS[this.#phase]) return void this.#child.kill("SIGKILL");
    this.#batcher.add(["ping"]);
    for (const certificate of this.#vouched.values())
      if (!this.#options.vouchFor(certificate)) this.#vouch(certificate);
  }

  #end(cause: string): void {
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
    for (const call of this.#calls.values()) call.gone();
    for (const { socket } of this.#waiting.splice(0)) socket.destroy();
  }
}

/**
 * Node goes on reading a paused socket, and closes it when the caller hangs up. If it is just waiting in a full pipe then, it is never
 * sent, so never confirmed, and no word follows it.
 */
function stopReading(socket: Socket): void {
  (socket as { readonly _handle?: { readStop(): void } | null })._handle?.readStop();
}
