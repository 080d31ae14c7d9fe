import { Wakeup } from "../../../common/async/wakeup.js";
import type { ClusterduckError } from "../../../common/errors.js";
import type { Clock } from "../../../common/async/clock.js";
import { waitingState } from "../sync-status.js";
import type { ProxySyncStatus } from "../sync-status.js";
import type { Snapshot } from "./snapshot.js";
import { Subscriptions } from "./subscriptions.js";
import type { Answer, Form, SubscriptionRequest } from "./subscriptions.js";

export type EnvoyStreamOptions = {
  readonly balancer: string;
  /** The proxy's name in the ledger. */
  readonly proxy: string;
  /** A gRPC client that does without a proxy: it comes and goes as its program does, and nobody waits for it. */
  readonly isClient: boolean;
  readonly form: Form;
  readonly clock: Clock;
  /** It has taken a generation, or refused something, or refuses it no longer. */
  readonly onSettled: (line: ProxySyncStatus) => void;
};

/** What was refused may have been right at a bad moment: a port that was in use. Milliseconds. */
const RETRY_MS = 30_000;

/** One Envoy on one stream: when it is sent something, and how it stands to what it should have. */
export class EnvoyStream {
  readonly #options: EnvoyStreamOptions;
  readonly #subscriptions: Subscriptions;
  readonly #wakeup = new Wakeup();
  readonly #ended = new AbortController();
  #wanted = "";
  #wantedAtMs: number;
  /** Since when it has not had what it should. */
  #lagSinceMs: number;
  #told = "";
  /** Of what was told last. */
  #settledAtMs: number;
  #durationMs = 0;
  #cancelRetry: () => void = () => undefined;

  constructor(options: EnvoyStreamOptions) {
    this.#options = options;
    this.#subscriptions = new Subscriptions(options.form);
    this.#wantedAtMs = this.#settledAtMs = this.#lagSinceMs = options.clock.monotonicMs();
  }

  get balancer(): string {
    return this.#options.balancer;
  }

  get proxy(): string {
    return this.#options.proxy;
  }

  get isClient(): boolean {
    return this.#options.isClient;
  }

  want(snapshot: Snapshot): void {
    if (snapshot.generation === this.#wanted) return;
    this.#wantedAtMs = this.#options.clock.monotonicMs();
    if (this.#isConverged()) this.#lagSinceMs = this.#wantedAtMs;
    this.#wanted = snapshot.generation;
    this.#subscriptions.want(snapshot);
    this.#wakeup.wake();
  }

  request(request: SubscriptionRequest): void {
    this.#subscriptions.request(request);
    this.#wakeup.wake();
  }

  /** Sends again what was refused. */
  retry(): void {
    this.#subscriptions.retry();
    this.#wakeup.wake();
  }

  /** @param reason What the Envoy is told; null: it went by itself. */
  end(reason: ClusterduckError | null): void {
    this.#cancelRetry();
    this.#ended.abort(reason);
  }

  /** One at a time, when the last one has left. @throws the reason that it was ended with. */
  async *answers(): AsyncGenerator<Answer> {
    const { signal } = this.#ended;
    while (!signal.aborted) {
      const answer = this.#subscriptions.next();
      if (answer !== null) {
        yield answer;
        continue;
      }
      this.#settle();
      await this.#wakeup.wait(signal);
    }
    if (signal.reason !== null) throw signal.reason as ClusterduckError;
  }

  line(): ProxySyncStatus {
    const { acknowledged, error } = this.#subscriptions;
    const isConverged = this.#isConverged();
    const nowMs = this.#options.clock.monotonicMs();
    const lagMs = isConverged ? 0 : nowMs - this.#lagSinceMs;
    return {
      target: this.#options.proxy,
      wantedGeneration: this.#wanted,
      appliedGeneration: acknowledged,
      // Envoy acknowledges what it runs, and tells nothing else on its stream.
      observedGeneration: "",
      state: isConverged ? "converged" : error === "" ? waitingState(lagMs) : "failed",
      error,
      warnings: [],
      ageMs: nowMs - this.#settledAtMs,
      lagMs,
      method: acknowledged === "" ? "" : "stream",
      durationMs: this.#durationMs,
      health: null,
    };
  }

  #isConverged(): boolean {
    const { acknowledged, error } = this.#subscriptions;
    return acknowledged === this.#wanted && error === "";
  }

  #settle(): void {
    const { acknowledged, error } = this.#subscriptions;
    const isTaken = this.#wanted !== "" && acknowledged === this.#wanted;
    const news = error === "" ? (isTaken ? acknowledged : this.#told) : `${this.#wanted} ${error}`;
    if (news === this.#told) return;
    this.#told = news;
    this.#settledAtMs = this.#options.clock.monotonicMs();
    this.#durationMs = this.#settledAtMs - this.#wantedAtMs;
    this.#cancelRetry();
    if (error !== "") this.#cancelRetry = this.#options.clock.after(RETRY_MS, () => this.#retryLater());
    this.#options.onSettled(this.line());
  }

  #retryLater(): void {
    this.retry();
    this.#cancelRetry = this.#options.clock.after(RETRY_MS, () => this.#retryLater());
  }
}
