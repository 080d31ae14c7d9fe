import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";

/** Failed attempts within a minute, of one address and of all. Codes have 128 bits: this spares the trail and the log. */
const OF_ONE_MAX = 10;
const OF_ALL_MAX = 200;
const MINUTE_MS = 60_000;

/** Counts who fails to sign in. */
export class Attempts {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #sinceMs = Number.NEGATIVE_INFINITY;
  #count = 0;
  readonly #byAddress = new Map<string, number>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** @throws ClusterduckError OVERLOADED */
  assertMayTry(address: string): void {
    if (this.#clock.monotonicMs() - this.#sinceMs >= MINUTE_MS) {
      this.#sinceMs = this.#clock.monotonicMs();
      this.#count = 0;
      this.#byAddress.clear();
    }
    if (this.#count < OF_ALL_MAX && (this.#byAddress.get(address) ?? 0) < OF_ONE_MAX) return;
    throw new ClusterduckError("OVERLOADED", "Too many failed sign-in attempts", {
      hint: "Try again in a minute",
    });
  }

  failed(address: string): void {
    this.#count++;
    this.#byAddress.set(address, (this.#byAddress.get(address) ?? 0) + 1);
  }
}
