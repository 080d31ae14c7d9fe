import { repeatEvery } from "../../../common/async/repeat.js";
import { Wakeup } from "../../../common/async/wakeup.js";
import type { ClusterduckError } from "../../../common/errors.js";
import type { Clock } from "../../../common/async/clock.js";
import { waitingState } from "../sync-status.js";
import type { ProxySyncStatus } from "../sync-status.js";
import type { XdsSnapshot } from "./snapshot.js";
import { XdsSubscriptions } from "./subscriptions.js";
import type { XdsResponse, XdsVariant, SubscriptionRequest } from "./subscriptions.js";

export type EnvoyStreamOptions = {
  readonly balancer: string;
  /** Envoy's node ID. */
  readonly proxy: string;
  /** A proxyless gRPC client. These come and go with their application, so delivery to them is not tracked. */
  readonly isClient: boolean;
  /** The Envoy had no configuration when it connected. */
  readonly isCold?: boolean;
  readonly variant: XdsVariant;
  readonly clock: Clock;
  /** Called when the Envoy has acknowledged a generation, or when its NACK error changes. */
  readonly onSettled: (status: ProxySyncStatus) => void;
};

/** How often rejected resources are resent, because the cause may be temporary, such as a port in use. */
const RETRY_MS = 30_000;
/** Envoy acknowledges its listeners before it requests their routes and secrets, which takes far less than this. */
const FOLLOW_UP_MS = 1_000;
/** Some Envoys never acknowledge a whole configuration, for example those with only their own listeners. */
const START_MAX_MS = 30_000;

/** One Envoy's ADS stream: produces the responses and tracks whether the Envoy is in sync. */
export class EnvoyStream {
  readonly balancer: string;
  readonly proxy: string;
  readonly isClient: boolean;
  readonly #options: EnvoyStreamOptions;
  readonly #subscriptions: XdsSubscriptions;
  readonly #wakeup = new Wakeup();
  readonly #ended = new AbortController();
  #wantedGeneration = "";
  #wantedAtMs: number;
  #lagSinceMs: number;
  #lastReported = "";
  /** When `onSettled` was last called. */
  #settledAtMs: number;
  #durationMs = 0;
  #startEndsAtMs: number;
  #cancelRetry: () => void = () => undefined;

  constructor(options: EnvoyStreamOptions) {
    this.balancer = options.balancer;
    this.proxy = options.proxy;
    this.isClient = options.isClient;
    this.#options = options;
    this.#subscriptions = new XdsSubscriptions(options.variant);
    this.#wantedAtMs = this.#settledAtMs = this.#lagSinceMs = options.clock.monotonicMs();
    this.#startEndsAtMs = this.#wantedAtMs + (options.isCold === true ? START_MAX_MS : 0);
  }

  /** Whether the Envoy is still fetching its first configuration. */
  get isStarting(): boolean {
    return this.#wantedGeneration !== "" && this.#options.clock.monotonicMs() < this.#startEndsAtMs;
  }

  setSnapshot(snapshot: XdsSnapshot): void {
    if (snapshot.generation === this.#wantedGeneration) return;
    this.#wantedAtMs = this.#options.clock.monotonicMs();
    if (!this.#isLagging()) this.#lagSinceMs = this.#wantedAtMs;
    this.#wantedGeneration = snapshot.generation;
    this.#subscriptions.setSnapshot(snapshot);
    this.#wakeup.wake();
  }

  handleRequest(request: SubscriptionRequest): void {
    this.#subscriptions.handleRequest(request);
    this.#wakeup.wake();
  }

  reload(): void {
    if (!this.#isLagging()) this.#lagSinceMs = this.#options.clock.monotonicMs();
    this.#subscriptions.resendSecrets();
    this.retry();
  }

  /** Resends rejected resources. */
  retry(): void {
    this.#subscriptions.retry();
    this.#wakeup.wake();
  }

  /** Ends the stream. @param reason The error to send to the Envoy. Null if the Envoy closed the stream. */
  end(reason: ClusterduckError | null): void {
    this.#cancelRetry();
    this.#ended.abort(reason);
  }

  /** Yields each response only after the previous one is consumed. @throws The reason passed to `end`. */
  async *responses(): AsyncGenerator<XdsResponse> {
    const { signal } = this.#ended;
    while (!signal.aborted) {
      const response = this.#subscriptions.next();
      if (response !== null) {
        yield response;
        continue;
      }
      this.#reportIfSettled();
      await this.#wakeup.wait(signal);
    }
    if (signal.reason !== null) throw signal.reason as ClusterduckError;
  }

  status(): ProxySyncStatus {
    const { acknowledged, error } = this.#subscriptions;
    const isLagging = this.#isLagging();
    const isConverged = !isLagging && acknowledged !== "";
    const nowMs = this.#options.clock.monotonicMs();
    const lagMs = isLagging ? nowMs - this.#lagSinceMs : 0;
    return {
      target: this.#options.proxy,
      wantedGeneration: this.#wantedGeneration,
      appliedGeneration: acknowledged,
      // xDS reports nothing beyond the ACK.
      observedGeneration: "",
      state: isConverged ? "converged" : error === "" ? waitingState(lagMs) : "failed",
      error,
      warnings: [],
      ageMs: nowMs - this.#settledAtMs,
      lagMs,
      method: acknowledged === "" ? "" : "stream",
      durationMs: this.#durationMs,
      health: null,
      isAwaitingAck: this.#subscriptions.isAwaitingAck,
    };
  }

  /** Before the first snapshot, the Envoy is neither lagging nor in sync. */
  #isLagging(): boolean {
    const { acknowledged, error } = this.#subscriptions;
    return acknowledged !== this.#wantedGeneration || error !== "";
  }

  #reportIfSettled(): void {
    const { acknowledged, error } = this.#subscriptions;
    const isAcked = this.#wantedGeneration !== "" && acknowledged === this.#wantedGeneration;
    const report =
      error === "" ? (isAcked ? acknowledged : this.#lastReported) : `${this.#wantedGeneration} ${error}`;
    if (report === this.#lastReported) return;
    this.#lastReported = report;
    this.#settledAtMs = this.#options.clock.monotonicMs();
    this.#startEndsAtMs = Math.min(this.#startEndsAtMs, this.#settledAtMs + FOLLOW_UP_MS);
    this.#durationMs = this.#settledAtMs - this.#wantedAtMs;
    this.#cancelRetry();
    if (error !== "") this.#cancelRetry = repeatEvery(this.#options.clock, RETRY_MS, () => this.retry());
    this.#options.onSettled(this.status());
  }
}
