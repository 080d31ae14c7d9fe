import type { ObservedProxy, ApplyOutcome, Bundle, ProxyHealth } from "../../agent/appliers/applier.js";
import { jitteredBackoffMs } from "../../common/async/backoff.js";
import type { Clock } from "../../common/async/clock.js";
import type { Random } from "../../common/async/random.js";
import { secretWordsOf } from "../../common/config/secrets/masks.js";
import { waitingState } from "./sync-status.js";
import type { ProxySyncStatus } from "./sync-status.js";

export type ProxyDeliveryOptions = {
  readonly target: string;
  readonly clock: Clock;
  readonly random: Random;
  /** Sends a bundle, or returns false if the proxy is unreachable. The result arrives through `onOutcome`. */
  readonly send: (bundle: Bundle) => boolean;
  /** How long an update may take according to the proxy's settings. */
  readonly timeoutMs?: () => number;
  /** Called when the proxy converges, fails, drifts or is late. */
  readonly onSettled: (status: ProxySyncStatus) => void;
};

/** The jitter keeps proxies that failed for the same reason from being retried at the same moment. */
const RETRY_BACKOFF = { firstMs: 1_000, maxMs: 30_000, jitter: [0.8, 1.2] } as const;
/** The shortest wait for the result of an update, which covers the default timeouts. */
const TIMEOUT_MIN_MS = 60_000;
/** After this long, an unconfirmed update is reported as late. Most take a fraction of a second. */
const LATE_MS = 10_000;

const DISCONNECTED_ERROR = "The agent is disconnected; the proxy keeps its current configuration";

/** Delivers the wanted bundle (rendered files) to one proxy, and retries with backoff until it is in sync. */
export class ProxyDelivery {
  readonly #options: ProxyDeliveryOptions;
  #wanted: Bundle | null = null;
  #isReachable = true;
  #isInFlight = false;
  #hasConverged = false;
  #lastOutcome: ApplyOutcome | null = null;
  #error = "";
  #isDrifted = false;
  #failures = 0;
  #lastReportMs: number;
  /** When the proxy went out of sync. Null while it is in sync. */
  #lagSinceMs: number | null = null;
  #cancelTimer: () => void = () => undefined;
  #isClosed = false;
  /** A bundle with a new primary may not have reached the proxy. */
  #hasUnconfirmedPrimary = false;
  /** The update has failed, and the proxy did not respond to the last health check. */
  #isAwaitingProxy = false;
  /** An operator's reload that has not succeeded yet. */
  #reload: "requested" | "sent" | null = null;

  constructor(options: ProxyDeliveryOptions) {
    this.#options = options;
    this.#lastReportMs = options.clock.monotonicMs();
  }

  /** Sends a bundle, unless its generation is already wanted or the proxy already has it. */
  setBundle(bundle: Bundle, mayDebounce = this.#isReachable && this.#error === ""): void {
    if (this.#wanted?.generation === bundle.generation) return;
    this.#hasUnconfirmedPrimary ||= bundle.hasNewPrimary === true;
    this.#wanted = bundle;
    this.#lagSinceMs ??= this.#options.clock.monotonicMs();
    this.#failures = 0;
    this.#error = "";
    this.#isDrifted = false;
    this.#hasConverged = false;
    // While another update is in flight, the proxy's last report is stale.
    if (!this.#isInFlight && this.#reload === null && this.#runsGeneration(bundle.generation))
      this.#markConverged();
    else this.#dispatch(mayDebounce);
  }

  /** Sends the wanted bundle unconditionally. */
  resend(): void {
    this.#isReachable = true;
    this.#failures = 0;
    if (this.#wanted !== null) this.#dispatch();
  }

  /** Like `resend`, and forces a reload. The proxy is out of sync until one has succeeded. */
  reload(): void {
    if (this.#wanted === null) return;
    this.#reload = "requested";
    this.#hasConverged = false;
    this.#isDrifted = false;
    this.#error = "";
    this.#lagSinceMs ??= this.#options.clock.monotonicMs();
    // The outcome of an update in flight would be mistaken for the result of the reload.
    if (!this.#isInFlight) this.resend();
  }

  /** Takes the same generation with the new leader's fencing token, and resends it if it is not confirmed. */
  onElected(bundle: Bundle): void {
    if (this.#wanted?.generation === bundle.generation) this.#wanted = bundle;
    if (!this.#hasConverged || !this.#isReachable) this.resend();
  }

  /** The agent has reconnected. Skips the update if its Hello reported the wanted generation. */
  onConnected(wanted: Bundle): void {
    this.#isReachable = true;
    // An update in flight was lost with the old stream.
    this.#isInFlight = false;
    if (this.#wanted?.generation !== wanted.generation) this.setBundle(wanted, false);
    else if (this.#reload === null && this.#runsGeneration(wanted.generation)) this.#markConverged();
    else this.resend();
  }

  onDisconnected(): void {
    this.#isReachable = false;
    this.#isInFlight = false;
    this.#cancelTimer();
  }

  /** Stores the proxy's last known state. */
  storeReport(outcome: ApplyOutcome): void {
    this.#lastOutcome = outcome;
    this.#lastReportMs = this.#options.clock.monotonicMs();
  }

  replaceWarnings(warnings: readonly string[]): void {
    if (this.#lastOutcome !== null) this.storeReport({ ...this.#lastOutcome, warnings });
  }

  /** Handles an unsolicited report, which may reveal drift. */
  onReport(outcome: ApplyOutcome): void {
    const hasDrifted =
      this.#isReachable &&
      outcome.wantedGeneration === this.wantedGeneration &&
      !runsGeneration(outcome, this.wantedGeneration);
    if (hasDrifted && this.#hasConverged) this.onDrift(outcome);
    else this.storeReport(outcome);
  }

  onOutcome(outcome: ApplyOutcome): void {
    if (this.#isClosed) return;
    this.storeReport(outcome);
    const isOtherApplied = ![outcome.wantedGeneration, outcome.appliedGeneration].includes(
      this.wantedGeneration,
    );
    if (this.#hasConverged && isOtherApplied) return this.#onReplaced();
    // Ignore the outcome of an older update, because a newer one is in flight.
    if (this.#wanted === null || outcome.wantedGeneration !== this.#wanted.generation) return;
    this.#isInFlight = false;
    this.#hasUnconfirmedPrimary = false;
    this.#cancelTimer();
    this.#isReachable = true;
    if (this.#reload === "requested") return this.resend();
    // With `reload: none`, older agents report an error for as long as the reload is forced.
    if (outcome.method === "unchanged") this.#reload = null;
    // The reload worked, so retries for another error need not repeat it.
    if (outcome.method === "reload" && outcome.observedGeneration === outcome.wantedGeneration)
      this.#reload = null;
    if (outcome.error === "" && this.#runsGeneration(this.#wanted.generation)) this.#markConverged();
    else
      this.#fail(
        maskError(outcome.error, this.#wanted) ||
          `The update did not take effect (applied generation: ${outcome.appliedGeneration || "none"})`,
      );
  }

  /** Marks a proxy that was in sync as drifted, and resends the bundle. */
  onDrift(observed: ObservedProxy): void {
    if (this.#wanted === null || this.#isInFlight || !this.#hasConverged) return;
    if (this.#lastOutcome !== null) this.#lastOutcome = { ...this.#lastOutcome, ...observed };
    this.#isDrifted = true;
    this.#hasConverged = false;
    this.#lagSinceMs = this.#options.clock.monotonicMs();
    this.#error =
      maskError(observed.error, this.#wanted) ||
      "The proxy's configuration differs from the one that was applied";
    this.#options.onSettled(this.status());
    this.#dispatch();
  }

  /** Retries a failed update when the proxy begins to respond, because its absence was the likely cause. */
  onHealth(health: ProxyHealth | null): void {
    const wasAwaiting = this.#isAwaitingProxy;
    this.#isAwaitingProxy = this.hasFailed && health?.traffic == null;
    if (wasAwaiting && this.hasFailed && !this.#isAwaitingProxy && !this.#isInFlight) this.#dispatch();
  }

  get hasFailed(): boolean {
    return this.#state() === "failed";
  }

  get isConverged(): boolean {
    return this.#hasConverged;
  }

  get wantedGeneration(): string {
    return this.#wanted?.generation ?? "";
  }

  status(health: ProxyHealth | null = null): ProxySyncStatus {
    const files = this.#wanted?.files ?? [];
    const faults = health?.faults?.map((fault) => maskError(fault, { files }));
    return {
      target: this.#options.target,
      wantedGeneration: this.wantedGeneration,
      appliedGeneration: this.#lastOutcome?.appliedGeneration ?? "",
      observedGeneration: this.#lastOutcome?.observedGeneration ?? "",
      state: this.#state(),
      error: this.#isReachable ? this.#error : DISCONNECTED_ERROR,
      warnings: this.#lastOutcome?.warnings ?? [],
      ageMs: this.#options.clock.monotonicMs() - this.#lastReportMs,
      lagMs: this.#lagMs(),
      method: this.#lastOutcome?.method ?? "",
      durationMs: this.#lastOutcome?.durationMs ?? 0,
      health: health === null || faults === undefined ? health : { ...health, faults },
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTimer();
  }

  /** Another coordinator has updated the proxy. It may have died before it could send the revert of that change. */
  #onReplaced(): void {
    this.#hasConverged = false;
    this.#lagSinceMs = this.#options.clock.monotonicMs();
    if (!this.#isInFlight) this.#dispatch();
    // A follower cannot send, but the agent has just reported.
    this.#isReachable = true;
  }

  #state(): ProxySyncStatus["state"] {
    if (!this.#isReachable) return "unreachable";
    if (this.#hasConverged) return "converged";
    if (this.#isDrifted) return "drifted";
    return this.#error === "" ? waitingState(this.#lagMs()) : "failed";
  }

  #lagMs(): number {
    return this.#lagSinceMs === null ? 0 : this.#options.clock.monotonicMs() - this.#lagSinceMs;
  }

  #runsGeneration(generation: string): boolean {
    return this.#lastOutcome !== null && runsGeneration(this.#lastOutcome, generation);
  }

  /** @param mayDebounce False if the proxy may have missed a change, because a bundle's flags cover only the last one. */
  #dispatch(mayDebounce = false): void {
    this.#cancelTimer();
    if (this.#isClosed || this.#wanted === null) return;
    const urgent = {
      ...this.#wanted,
      isUrgent: true,
      ...(this.#hasUnconfirmedPrimary && { hasNewPrimary: true }),
    };
    const bundle =
      this.#reload !== null ? { ...urgent, mustReload: true } : mayDebounce ? this.#wanted : urgent;
    if (this.#reload !== null) this.#reload = "sent";
    if (!this.#options.send(bundle)) {
      this.#isReachable = false;
      this.#isInFlight = false;
      // Another coordinator may deliver it and record the result, so measure the lag from the newest bundle.
      this.#lagSinceMs = this.#options.clock.monotonicMs();
      return;
    }
    this.#isInFlight = true;
    const { clock } = this.#options;
    this.#cancelTimer = clock.deadline(LATE_MS, () => {
      if (this.#error === "") this.#options.onSettled(this.status());
      const timeoutMs = Math.max(TIMEOUT_MIN_MS, this.#options.timeoutMs?.() ?? 0);
      this.#cancelTimer = clock.deadline(timeoutMs - LATE_MS, () => {
        this.#isInFlight = false;
        this.#fail(`The update was not confirmed within ${Math.round(timeoutMs / 1_000)} s`);
      });
    });
  }

  #markConverged(): void {
    this.#hasConverged = true;
    this.#hasUnconfirmedPrimary = false;
    this.#lagSinceMs = null;
    this.#reload = null;
    this.#isDrifted = false;
    this.#failures = 0;
    this.#error = "";
    this.#isAwaitingProxy = false;
    this.#options.onSettled(this.status());
  }

  #fail(error: string): void {
    this.#hasConverged = false;
    this.#lagSinceMs ??= this.#options.clock.monotonicMs();
    this.#isDrifted = false;
    this.#error = error;
    this.#failures++;
    this.#options.onSettled(this.status());
    const waitMs = jitteredBackoffMs(RETRY_BACKOFF, this.#failures, this.#options.random);
    this.#cancelTimer = this.#options.clock.after(waitMs, () => this.#dispatch());
  }
}

/** All proxies of a load balancer share their files, and often fail together. */
const secretWords = new WeakMap<Bundle["files"], readonly string[]>();

/** A proxy's error can quote a secret of its files, and guests see errors. */
function maskError(error: string, { files }: Pick<Bundle, "files">): string {
  if (error === "") return "";
  const words = secretWords.get(files) ?? secretWordsOf(files.map(({ text }) => text).join("\n"));
  secretWords.set(files, words);
  return words.reduce((masked, word) => masked.replaceAll(word, "(secret)"), error);
}

/** Whether a report shows the generation on disk and, if the proxy can be queried, running. */
export function runsGeneration(observed: ObservedProxy, generation: string): boolean {
  if (observed.error !== "" || observed.appliedGeneration !== generation) return false;
  return observed.observedGeneration === "" || observed.observedGeneration === generation;
}
