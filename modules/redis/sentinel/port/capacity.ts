/** How many clients a Sentinel port serves, and how it reports the ones that it refuses. */
import type { Clock } from "../../../../common/async/clock.js";
import { FailureLogThrottle } from "../../../../common/logging/failure-log-throttle.js";
import type { Logger } from "../../../../common/logging/logger.js";
import { counted } from "../../../../common/text/plural.js";

/** Sentinel's default `maxclients`. */
const CLIENTS_MAX = 10_000;
const OPEN_FILES_SHARE = 0.5;
/** Refused clients retry, so the warning lasts as long as the shortage does. */
const WARN_FOR_MS = 300_000;

export class PortCapacity {
  readonly clientsMax: number;
  refusedTotal = 0;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #logger: Logger;
  readonly #throttle: FailureLogThrottle;
  #refusedAtMs = -Infinity;

  constructor(openFilesMax: number, clock: Pick<Clock, "monotonicMs">, logger: Logger) {
    this.clientsMax = Math.min(CLIENTS_MAX, Math.floor(openFilesMax * OPEN_FILES_SHARE));
    this.#clock = clock;
    this.#logger = logger;
    this.#throttle = new FailureLogThrottle(clock);
  }

  /** `clientsMax` if a client was refused recently, and otherwise 0. */
  get reachedLimit(): number {
    return this.#clock.monotonicMs() - this.#refusedAtMs < WARN_FOR_MS ? this.clientsMax : 0;
  }

  readonly onRefusal = (): void => {
    this.refusedTotal += 1;
    this.#refusedAtMs = this.#clock.monotonicMs();
    if (this.#throttle.failed("full") !== null)
      this.#logger.warn("sentinel.limit_reached", fullPortWarning(this.clientsMax));
  };
}

export function fullPortWarning(limit: number): { readonly message: string; readonly hint: string } {
  return {
    message: `The Sentinel port has refused clients in the last ${WARN_FOR_MS / 60_000} minutes, at its limit of ${counted(limit, "connection")}`,
    hint:
      limit < CLIENTS_MAX
        ? `Raise the open file limit (LimitNOFILE or ulimit -n) to at least ${CLIENTS_MAX / OPEN_FILES_SHARE}, and restart`
        : "Check whether an application leaks connections, or spread the clients over agents with agent.sentinel",
  };
}
