import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";

/** Failures per minute. A 128-bit code cannot be guessed, so the limits only keep the logs from flooding. */
const PER_ADDRESS_MAX = 10;
const TOTAL_MAX = 200;
const WINDOW_MS = 60_000;

/** Limits failed sign-in attempts per address and in total, in fixed one-minute windows. */
export class SignInThrottle {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #count = 0;
  readonly #byAddress = new Map<string, number>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Also starts a new window if the current one has ended. @throws ClusterduckError OVERLOADED */
  assertBelowLimit(address: string): void {
    if (this.#clock.monotonicMs() - this.#windowStartMs >= WINDOW_MS) {
      this.#windowStartMs = this.#clock.monotonicMs();
      this.#count = 0;
      this.#byAddress.clear();
    }
    if (this.#count < TOTAL_MAX && (this.#byAddress.get(address) ?? 0) < PER_ADDRESS_MAX) return;
    throw new ClusterduckError("OVERLOADED", "Too many failed sign-in attempts", {
      hint: "Try again in a minute",
    });
  }

  recordFailure(address: string): void {
    this.#count++;
    this.#byAddress.set(address, (this.#byAddress.get(address) ?? 0) + 1);
  }
}
