import type { Clock } from "../async/clock.js";
import { Supervisor } from "../process/supervisor.js";
import type { ModuleResult, ModuleCall, FromModule } from "./messages.js";
import { runModule } from "./run-module.js";
import type { ModuleChannel } from "./run-module.js";
import type { Logger } from "../logging/logger.js";

/** The time limit for loading a module. Generous, because hosts are busy during an outage. */
const LOAD_TIMEOUT_MS = 30_000;
/** A process that ignores pings for this long is hung. Shorter silences happen on a busy host. */
const HANG_MS = 1_000;
/** The restart delay. It doubles with each exit until the module answers a call again. */
const RESTARTS = { firstMs: 500, maxMs: 30_000 };
/** How long the results after a restart warn about the crash. */
const CRASH_WARNING_MS = 60_000;
/** How much of the end of the output is kept, to explain an exit. */
const OUTPUT_BYTES = 4 * 1024;
/** The longest Node.js timer, about 24 days. The module's process is restarted after that. */
const NO_LIMIT_MS = 2 ** 31 - 1;

/** `broken` means that there is no result, because of a fault of the module or of this host. */
export type HostResult = ModuleResult | { readonly kind: "broken"; readonly error: string };

type HostCallOptions = {
  readonly signal: AbortSignal;
  readonly pingAfterMs: number;
  /** Receives what the module prints during this call. */
  readonly onOutput?: ((text: string) => void) | undefined;
};

type PendingCall = Pick<HostCallOptions, "onOutput"> & {
  readonly call: ModuleCall;
  readonly settle: (result: HostResult) => void;
  cancelTimer: () => void;
};

type ModuleProcess = {
  readonly abort: AbortController;
  readonly startedAtMs: number;
  /** Null while the module is loading. */
  channel: ModuleChannel | null;
  /** When a ping first went unanswered, or null if the process is responsive. */
  silentSinceMs: number | null;
  /** Why this host kills the process. Empty unless it does. */
  exitReason: string;
};

/**
 * Runs an extension module in a long-lived process, started by the first call. Calls may be concurrent. A slow call
 * triggers a ping, and a hung process is killed and restarted.
 */
export class ModuleHost {
  readonly #path: string;
  readonly #env: Readonly<Record<string, string>>;
  readonly #clock: Clock;
  readonly #logger: Logger | undefined;
  readonly #supervisor: Supervisor;
  readonly #pending = new Map<number, PendingCall>();
  #running: ModuleProcess | null = null;
  #lastCallId = 0;
  #lastError = "";
  /** Whether the last process exited by itself after it had loaded, perhaps between calls. */
  #hasCrashed = false;
  #isClosed = false;

  constructor(path: string, env: Readonly<Record<string, string>>, clock: Clock, logger?: Logger) {
    this.#path = path;
    this.#env = env;
    this.#clock = clock;
    this.#logger = logger;
    this.#supervisor = new Supervisor(RESTARTS, clock);
  }

  /** Calls the module; never rejects. After `pingAfterMs` it is pinged, and has half as long to answer the ping. */
  call(
    request: Omit<ModuleCall, "id">,
    { signal, pingAfterMs, onOutput }: HostCallOptions,
  ): Promise<HostResult> {
    if (this.#isClosed) return Promise.resolve({ kind: "broken", error: "it was stopped" });
    if (this.#running === null && this.#supervisor.isBackingOff)
      return Promise.resolve({ kind: "broken", error: this.#lastError });
    const id = (this.#lastCallId += 1);
    const call: ModuleCall = { ...request, id, isOutputWanted: onOutput !== undefined };
    return new Promise((resolve) => {
      const onAbort = (): void => {
        this.#running?.channel?.send({ kind: "abort", id });
        this.#settle(id, { kind: "failed", error: "no response within the timeout", code: "ETIMEDOUT" });
      };
      const settle = (result: HostResult): void => {
        signal.removeEventListener("abort", onAbort);
        resolve(result);
      };
      const cancelTimer = this.#clock.deadline(pingAfterMs, () => this.#ping(id, pingAfterMs / 2));
      this.#pending.set(id, { call, onOutput, settle, cancelTimer });
      signal.addEventListener("abort", onAbort, { once: true });
      if (this.#running === null) this.#start();
      else this.#running.channel?.send({ kind: "call", ...call });
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#running?.abort.abort();
  }

  #start(): void {
    const running: ModuleProcess = {
      abort: new AbortController(),
      startedAtMs: this.#clock.monotonicMs(),
      channel: null,
      silentSinceMs: null,
      exitReason: "",
    };
    this.#running = running;
    void runModule({
      path: this.#path,
      env: this.#env,
      timeoutMs: NO_LIMIT_MS,
      outputBytes: OUTPUT_BYTES,
      signal: running.abort.signal,
      logger: this.#logger,
      onMessage: (message, channel) => this.#onMessage(message, channel),
    }).then(({ command, error }) => {
      this.#hasCrashed = command.kind === "exited" && running.channel !== null;
      this.#onExit(running.exitReason || error);
    });
  }

  #onMessage(message: Exclude<FromModule, { kind: "broken" }>, channel: ModuleChannel): void {
    if (this.#running !== null) this.#running.silentSinceMs = null;
    switch (message.kind) {
      case "ready":
        if (this.#running !== null) this.#running.channel = channel;
        for (const { call } of this.#pending.values()) channel.send({ kind: "call", ...call });
        return;
      case "pong":
        this.#pending.get(message.id)?.cancelTimer();
        return;
      case "output":
        this.#pending.get(message.id)?.onOutput?.(message.text);
        return;
      case "answer":
        this.#supervisor.resetCrashes();
        this.#settle(message.id, this.#withCrashWarning(message.answer));
    }
  }

  /** A check that does not await its promise passes, and crashes later. No call would report that error. */
  #withCrashWarning(result: ModuleResult): ModuleResult {
    const uptimeMs = this.#clock.monotonicMs() - (this.#running?.startedAtMs ?? 0);
    if (result.kind !== "done" || !this.#hasCrashed || uptimeMs > CRASH_WARNING_MS) return result;
    return { ...result, warning: `it was restarted after a crash: ${this.#lastError}` };
  }

  #ping(id: number, pingAfterMs: number): void {
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    pending.cancelTimer = this.#clock.deadline(pingAfterMs, () => this.#onSilent(id));
    this.#running?.channel?.send({ kind: "ping", id });
  }

  /** The module has missed a ping: it is hung or still loading. */
  #onSilent(id: number): void {
    const running = this.#running;
    const isStarting = running?.channel === null;
    const error = isStarting ? "it is still loading" : "it is not responding";
    this.#settle(id, { kind: "broken", error });
    if (running === null) return;
    const nowMs = this.#clock.monotonicMs();
    const sinceMs = isStarting ? running.startedAtMs : (running.silentSinceMs ??= nowMs);
    if (nowMs - sinceMs < (isStarting ? LOAD_TIMEOUT_MS : HANG_MS)) return;
    running.exitReason = error;
    running.abort.abort();
  }

  #onExit(error: string): void {
    this.#running = null;
    this.#lastError = error;
    this.#supervisor.recordCrash();
    for (const id of [...this.#pending.keys()]) this.#settle(id, { kind: "broken", error });
  }

  #settle(id: number, result: HostResult): void {
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    this.#pending.delete(id);
    pending.cancelTimer();
    pending.settle(result);
  }
}
