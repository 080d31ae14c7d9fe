import type { Clock } from "../async/clock.js";
import { Supervisor } from "../process/supervisor.js";
import type { Answer, Call, FromModule } from "./messages.js";
import { runModule, whyEnded } from "./run-module.js";
import type { ModuleLine } from "./run-module.js";

/** A module's process may take this long to load it, milliseconds: hosts are busy when much is wrong. */
const START_MS = 30_000;
/** One that answers nothing for this long hangs, milliseconds: a busy host may make it silent for less. */
const HANG_MS = 1_000;
/** The delay doubles with each exit until the module answers a call again. */
const RESTARTS = { firstMs: 500, maxMs: 30_000 };
/** How much of the end of its output is kept; it tells why it ended. Bytes. */
const OUTPUT_BYTES = 4 * 1024;
/** Node's longest timer, milliseconds: some 24 days, after which it is started anew. */
const NO_LIMIT_MS = 2 ** 31 - 1;

/** `broken`: nobody can say; it is the module's fault, or this host's. */
export type HostAnswer = Answer | { readonly kind: "broken"; readonly error: string };

type Waiting = {
  readonly call: Call;
  readonly settle: (answer: HostAnswer) => void;
  cancelPatience: () => void;
};

type Running = {
  readonly abort: AbortController;
  readonly sinceMs: number;
  /** Null while it is being loaded. */
  line: ModuleLine | null;
  /** Since when it has left a ping unanswered; null: it has not. */
  silentSinceMs: number | null;
  /** Why it ends, as far as that is known; else empty. */
  why: string;
};

/**
 * Keeps a user's module running and asks it one thing after the other, several at a time. It is started with the first
 * call. When an answer takes long, it is asked whether it lives; one that hangs is ended, and another started.
 */
export class ModuleHost {
  readonly #path: string;
  readonly #env: Readonly<Record<string, string>>;
  readonly #clock: Clock;
  readonly #supervisor: Supervisor;
  readonly #waiting = new Map<number, Waiting>();
  #running: Running | null = null;
  #calls = 0;
  #lastError = "";
  #isClosed = false;

  constructor(path: string, env: Readonly<Record<string, string>>, clock: Clock) {
    this.#path = path;
    this.#env = env;
    this.#clock = clock;
    this.#supervisor = new Supervisor(RESTARTS, clock);
  }

  /** Never rejects. `patienceMs`: after this long without an answer, the module is pinged; it has half as long to answer that. */
  ask(
    call: Omit<Call, "id">,
    { signal, patienceMs }: { readonly signal: AbortSignal; readonly patienceMs: number },
  ): Promise<HostAnswer> {
    if (this.#isClosed) return Promise.resolve({ kind: "broken", error: "it was stopped" });
    if (this.#running === null && this.#supervisor.isBackingOff)
      return Promise.resolve({ kind: "broken", error: this.#lastError });
    const id = (this.#calls += 1);
    return new Promise((resolve) => {
      const onAbort = (): void => {
        this.#running?.line?.send({ kind: "abort", id });
        this.#settle(id, { kind: "failed", error: "no response within the timeout", code: "ETIMEDOUT" });
      };
      const settle = (answer: HostAnswer): void => {
        signal.removeEventListener("abort", onAbort);
        resolve(answer);
      };
      const cancelPatience = this.#clock.deadline(patienceMs, () => this.#ping(id, patienceMs / 2));
      this.#waiting.set(id, { call: { id, ...call }, settle, cancelPatience });
      signal.addEventListener("abort", onAbort, { once: true });
      if (this.#running === null) this.#start();
      else this.#running.line?.send({ kind: "call", id, ...call });
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#running?.abort.abort();
  }

  #start(): void {
    const sinceMs = this.#clock.monotonicMs();
    const running: Running = {
      abort: new AbortController(),
      sinceMs,
      line: null,
      silentSinceMs: null,
      why: "",
    };
    this.#running = running;
    void runModule({
      path: this.#path,
      env: this.#env,
      timeoutMs: NO_LIMIT_MS,
      outputBytes: OUTPUT_BYTES,
      signal: running.abort.signal,
      onMessage: (message, line) => {
        if (message.kind === "broken") running.why = message.error;
        else this.#hear(message, line);
      },
    }).then((command) => this.#onEnded(running.why || whyEnded(command)));
  }

  #hear(message: Exclude<FromModule, { kind: "broken" }>, line: ModuleLine): void {
    if (this.#running !== null) this.#running.silentSinceMs = null;
    switch (message.kind) {
      case "ready":
        if (this.#running !== null) this.#running.line = line;
        for (const { call } of this.#waiting.values()) line.send({ kind: "call", ...call });
        return;
      case "pong":
        this.#waiting.get(message.id)?.cancelPatience();
        return;
      case "answer":
        this.#supervisor.resetCrashes();
        this.#settle(message.id, message.answer);
    }
  }

  #ping(id: number, patienceMs: number): void {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return;
    waiting.cancelPatience = this.#clock.deadline(patienceMs, () => this.#onSilent(id));
    this.#running?.line?.send({ kind: "ping", id });
  }

  /** It hangs, or is still being loaded. */
  #onSilent(id: number): void {
    const running = this.#running;
    const isStarting = running?.line === null;
    const error = isStarting ? "it is still loading" : "it is not responding";
    this.#settle(id, { kind: "broken", error });
    if (running === null) return;
    const nowMs = this.#clock.monotonicMs();
    const sinceMs = isStarting ? running.sinceMs : (running.silentSinceMs ??= nowMs);
    if (nowMs - sinceMs < (isStarting ? START_MS : HANG_MS)) return;
    running.why = error;
    running.abort.abort();
  }

  #onEnded(error: string): void {
    this.#running = null;
    this.#lastError = error;
    this.#supervisor.recordCrash();
    for (const id of [...this.#waiting.keys()]) this.#settle(id, { kind: "broken", error });
  }

  #settle(id: number, answer: HostAnswer): void {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return;
    this.#waiting.delete(id);
    waiting.cancelPatience();
    waiting.settle(answer);
  }
}
